package deployclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/distribution/reference"

	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
	"skep/internal/state"
)

// Revision is an earlier state of a stack, which a rollback restores.
type Revision struct {
	*compose.Stack
	// Number is the one in the history.
	Number uint64
	// Earlier is the last good revision before it that differs from it. It is 0 if there is none, or if this one was named.
	Earlier uint64
	// KeptSecrets names the secrets that have changed since, and keep their new values.
	KeptSecrets []string
}

// LoadRevision reads a revision from the history. It takes the place of Load, Select and Images.
func (c *Client) LoadRevision(ctx context.Context, which *skep.ReadStackRevisionRequest) (*Revision, error) {
	stream, err := skep.NewStackHistoryClient(c.Conn).ReadRevision(ctx, which)
	if err != nil {
		return nil, err
	}
	r := &Revision{Stack: &compose.Stack{Name: which.Stack}}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return r, nil
		}
		if err != nil {
			return nil, err
		}
		switch p := part.GetPart().(type) {
		case *skep.StackPart_Options:
			r.Number = p.Options.GetRecord().GetRestores()
			r.Earlier = p.Options.GetEarlierRevision()
			r.KeptSecrets = p.Options.GetKeptSecrets()
		case *skep.StackPart_Network:
			r.Networks = append(r.Networks, compose.Network{Spec: p.Network})
		case *skep.StackPart_Config:
			r.Configs = append(r.Configs, compose.Config{Spec: p.Config})
		case *skep.StackPart_Service:
			service := restoredService(p.Service)
			service.Source = compose.Position{File: RestoredState(r.Number)}
			r.Services = append(r.Services, service)
		}
	}
}

// RollbackOptions are the choices that a rollback leaves to the user.
type RollbackOptions struct {
	// PreserveScale and ShowEnv are those of a [Scope], and SendLogins is that of [ImageOptions].
	PreserveScale, ShowEnv, SendLogins bool
}

// Request returns the rollback to the revision. It removes the services that were added since.
func (r *Revision) Request(options RollbackOptions) (*Request, error) {
	stack := *r.Stack
	if options.SendLogins {
		services, err := withLogins(r.Services)
		if err != nil {
			return nil, err
		}
		stack.Services = services
	}
	return rollbackTo(&stack, r.Number, Scope{Prune: true, PreserveScale: options.PreserveScale, ShowEnv: options.ShowEnv}), nil
}

// UnpinnedServices names the services that may keep their newer image in the rollback with a plan. The revision has only
// the tag from which that image comes, and a node resolves a tag whenever a task starts.
func (r *Revision) UnpinnedServices(plan *skep.StackPlan) (names []string) {
	for _, s := range r.Services {
		name, image := nameOf(s), imageOf(s.Spec)
		if !isBareTag(image) || !changesTasks(plan, name) {
			continue
		}
		present := imageBefore(plan, name, image)
		tag, _, _ := strings.Cut(present, "@")
		if imagechoice.SameTag(tag, image) || state.IsShipped(present) { // a tag that was built by hand is shipped under another name
			names = append(names, name)
		}
	}
	return names
}

// isBareTag reports whether an image is named by neither a digest nor an ID.
func isBareTag(image string) bool {
	parsed, err := reference.ParseAnyReference(image)
	if err != nil {
		return false
	}
	_, hasDigest := parsed.(reference.Digested)
	return !hasDigest
}

// imageBefore returns the present image of a service to which a plan gives an image, or "" if the plan creates it.
func imageBefore(plan *skep.StackPlan, service, image string) string {
	for _, c := range plan.Changes {
		for _, f := range c.Fields {
			if c.Name == service && f.Path == "image" {
				return f.GetOld()
			}
		}
	}
	return image
}

// UndoRequest returns the request that writes the services of an undo, for a client that runs the deploy itself.
// options come from [deploy.UndoOptions].
func UndoRequest(options *skep.StackOptions, services []*skep.StackService, restores uint64) *Request {
	stack := &compose.Stack{Name: options.Name}
	var oneShots []string
	for _, s := range services {
		stack.Services = append(stack.Services, restoredService(s))
		if s.AwaitedToComplete {
			oneShots = append(oneShots, s.Spec.Annotations.Name)
		}
	}
	r := rollbackTo(stack, restores, Scope{Prune: options.Prune, PreserveScale: options.PreserveScale})
	r.oneShots = oneShots
	return r
}

func rollbackTo(stack *compose.Stack, restores uint64, scope Scope) *Request {
	options := &skep.StackOptions{
		Name: stack.Name, Handover: true, Rollback: true,
		Prune: scope.Prune, PreserveScale: scope.PreserveScale, ShowEnv: scope.ShowEnv,
	}
	return &Request{stack: stack, options: options, restores: restores}
}

func restoredService(s *skep.StackService) compose.Service {
	service := compose.Service{Spec: s.Spec, Mounts: s.Mounts}
	for _, d := range s.DependsOn {
		service.DependsOn = append(service.DependsOn, compose.Dependency{
			Service: d.Service, Condition: compose.Condition(d.Condition), Optional: d.Optional, Restart: d.Restart,
		})
	}
	return service
}

// RestoredState names what a rollback or an undo returns to.
func RestoredState(revision uint64) string {
	if revision == 0 {
		return "the state before the deploy"
	}
	return fmt.Sprintf("revision %d", revision)
}
