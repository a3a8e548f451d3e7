package plan

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/history"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// Planner predicts deployments, and serves Previews. Store, Control and Now are required.
type Planner struct {
	skep.UnimplementedPreviewsServer
	Store *store.Store
	// Control returns the Control service over Store or a fork of it.
	Control func(*store.Store) api.ControlServer
	Now     func() time.Time
	// WithReports, if set, returns the state of Store with the volumes that the nodes have now.
	WithReports func(context.Context) (*store.Snapshot, error)
	// AskNode, if set, sends a request about volumes to the swarmd of an engine.
	AskNode func(ctx context.Context, nodeID string, request *skep.NodeTakeInventory) (*skep.VolumeReport, error)
	// Ask, if set, sends any request to the swarmd of a machine.
	Ask swarmds.Ask
	// Screen, if set, checks each service as if it were the subject of a CreateService request. An error refuses the
	// service.
	Screen func(request proto.Message) error
}

// NewDeployment returns a deployment of r to Store or a fork of it.
func (s *Planner) NewDeployment(r *apply.Request, over *store.Store) *apply.Deployment {
	d := apply.NewDeployment(r, over, s.Control(over))
	d.Screen = s.Screen
	return d
}

// Plan reports what deploying a stack would do.
func (s *Planner) Plan(ctx context.Context, r *apply.Request) (*skep.StackPlan, error) {
	p, err := s.Predict(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, c := range p.Plan.Changes {
		if service := p.services[c.Name]; service != nil && c.Kind == store.KindService.String() {
			remark.Add(c, remark.Remark{Code: remark.Schedule, Standing: true}.Each(state.ScheduleWarnings(service.Spec, s.Now()))...)
		}
	}
	warnOfNeighbours(r, p)
	noteTwinStack(rights.From(ctx), r, p)
	noteWatchtower(r.Options.Name, r.Specs(), p)
	noteSuppliedDNSRR(r, p)
	warnOfMissingIPVS(rights.From(ctx), r, p)
	warnOfImageFaults(r, p)
	warnOfRefusedPorts(p)
	warnOfUnapplied(r, p)
	s.warnOfFailingChecks(ctx, r, p)
	warnOfRouting(ctx, r, p)
	describeMachines(r, p)
	noteLastBackup(rights.From(ctx), r, p, s.Now())
	history.NoteDrift(p.Before, p.Plan)
	if r.Options.Rollback {
		p.Plan.OlderImages = history.OlderImages(p.Before, r.Options.Name, r.Specs())
	}
	return p.Plan, nil
}

// Prediction is the result of deploying a stack to a fork of the store.
type Prediction struct {
	Plan          *skep.StackPlan
	Before, After *store.Snapshot
	// PortWarnings repeats the plan's warnings about taken ports, for a deployment that prints no plan.
	PortWarnings []string
	// services contains the declared services with the specs that the dry run has stored, by name.
	services map[string]*skep.StackService
	// newFolders contains the claims to the volumes that CreateFolders creates.
	newFolders []*skep.VolumeClaim
	// carries contains the carries that PrepareVolumes performs.
	carries []carry
	// refusedLeaks contains the leaks of private sites that are problems of the plan, by the name of the site's service.
	refusedLeaks map[string]*site.Leak
	// prunesLast is set if services are removed after all others have been deployed.
	prunesLast bool
	// unplaced counts the tasks that have no node before the final pruning, and crowded names their services.
	unplaced int
	crowded  []string
}

// Predict deploys the stack to a fork of the store. A first simulation shows which jobs must run again and which services
// must restart. If there are any, a second simulation includes those reruns and restarts.
func (s *Planner) Predict(ctx context.Context, r *apply.Request) (*Prediction, error) {
	before, err := s.stateFor(ctx, r.Specs()...)
	if err != nil {
		return nil, err
	}
	lacksReports := s.WithReports != nil && !slices.ContainsFunc(r.Specs(), hasData)
	mayMeetCompose := mayConflictWithBridge(r, before) || addsLocalService(r, before)
	if lacksReports && (mayMeetCompose || slices.ContainsFunc(r.Services, mayHaveUnnamedData)) {
		if before, err = s.WithReports(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.CheckRequestedNode(before); err != nil {
		return nil, err
	}
	p, err := s.simulatePruning(ctx, r, before)
	if err != nil {
		return nil, err
	}
	remounts := dueRemounts(r, p)
	due, restarts := dueJobs(r, p), dueRestarts(r, p, remounts)
	if names := slices.Concat(reruns(r, due), remounts, restarts); len(names) > 0 {
		options := proto.CloneOf(r.Options)
		options.Reruns = names
		if p, err = s.simulatePruning(ctx, r.With(options), before); err != nil {
			return nil, err
		}
	}
	explainJobs(p.Plan, due)
	explainRemounts(p.Plan, remounts)
	warnOfDeletedData(r, p)
	explainRestarts(p.Plan, restarts)
	checkTargetPorts(p)
	checkPrivateSites(rights.From(ctx), r, p)
	checkTunnels(r, p)
	checkPlatforms(r, p)
	s.checkTakenPorts(ctx, r, p)
	return p, nil
}

// simulatePruning simulates the deploy with the undeclared services removed last. If tasks then find no node, it tries
// removing those services earlier, and returns that prediction if more tasks are placed.
func (s *Planner) simulatePruning(ctx context.Context, r *apply.Request, before *store.Snapshot) (*Prediction, error) {
	late, err := s.simulate(ctx, r, before, nil)
	if err != nil || late.unplaced == 0 || !late.prunesLast {
		return late, err
	}
	early, err := s.simulate(ctx, r, before, late.crowded)
	if err != nil || early.unplaced >= late.unplaced {
		return late, err
	}
	early.Plan.NeedRoom = late.crowded
	return early, nil
}

// PredictValid is Predict with the first problem of the stack, or its losses, as an error.
func (s *Planner) PredictValid(ctx context.Context, r *apply.Request) (*Prediction, error) {
	p, err := s.Predict(ctx, r)
	if err == nil && len(p.Plan.Problems) > 0 {
		first := p.Plan.Problems[0]
		return nil, model.Errorf(model.Invalid, "%s %.80s: %s", first.Kind, first.Name, first.Message)
	}
	if err == nil && len(p.Plan.Losses) > 0 {
		return nil, refusal(p.Plan.Losses)
	}
	return p, err
}
