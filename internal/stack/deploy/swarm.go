package deploy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// Swarm is what a run observes and acts on. Its errors have a [skep/model.Kind].
type Swarm interface {
	// Observe returns the present facts about the stack, with the statuses of the given services.
	Observe(ctx context.Context, serviceIDs []string) (Observation, error)
	// Apply applies the run's stack. With an error, it returns what it has written, if that is known. If the options
	// select a spared service, they select no other, and Apply only resumes or restarts it with the spec that it has.
	// An undo selects one service at a time. If one of its UnsavedWriters has written to its data, Apply writes nothing.
	Apply(ctx context.Context, options *skep.StackOptions) (Applied, error)
	// RequestSites starts a check of sites, unless one is under way or it is too early. A later observation has the
	// sightings. A request without sites discards the check that is under way.
	RequestSites(ctx context.Context, request SiteRequest)
	// Save stores the record. It may add to it.
	Save(ctx context.Context, record *skep.StackDeploy) error
}

// Observation is everything that a run learns about the swarm in one step. Only a leader knows more than the statuses.
type Observation struct {
	// Statuses and Handovers are keyed by the ID of the service. They lack the services that no longer exist.
	Statuses  map[string]*skep.ServiceConvergence
	Handovers map[string]Handover
	// Spared has the statuses of the services that are spared or may be, by name.
	Spared map[string]*skep.ServiceConvergence
	// Waits has the wait of each started task of the stack, by the name of its service.
	Waits map[string][]state.Wait
	// Stopping has the services with old tasks that still run, by name. It includes removed services.
	Stopping map[string]Stopping
	// Sightings has the result of a [SiteRequest], if one has just ended.
	Sightings map[*skep.AwaitedSite]verdict.Sighting
	// Confirmation is what the nodes say about the new containers. They are asked only while [Run.AwaitsConfirmation] holds.
	Confirmation Confirmation
	// AwaitedInOutage names the services for whose nodes the run waits. It is empty unless a node of the stack is down, and
	// the run has no user who could decide that.
	AwaitedInOutage []string
	// PresentSites lists all sites that the stack has now. It may be nil.
	PresentSites func() []*skep.AwaitedSite
}

// SiteRequest asks for one sighting of each site.
type SiteRequest struct {
	Sites []*skep.AwaitedSite
	// ReroutedAt is when the run last changed a route. An answer counts only once the proxies have noticed that.
	ReroutedAt time.Time
}

// Applied is the result of a write.
type Applied struct {
	// Response may be nil after an error.
	Response *skep.ApplyStackResponse
	// Pulling names the selected services that were not written, because a node is still pulling their image.
	Pulling []string
	// UnsavedWriters names those of the selected service's that have written, or may have.
	UnsavedWriters []string
}

// ModifiedText says that a service no longer has the spec that a deploy found or left.
const ModifiedText = "another command, such as a deploy, a move or 'service update', changed it during this deploy; " +
	"wait until that has finished, and deploy again"

// PullError is the result of a write that has removed nothing, because a node cannot get the image of a service.
type PullError struct{ Service, Image, Node, Cause string }

func (e *PullError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("service %s was not deployed, because node %s cannot get its image: %s\nWhat it replaces keeps running.\n%s",
		e.Service, e.Node, escape.Line(e.Cause), converge.LoginAdvice(e.Image, e.Cause)))
}
