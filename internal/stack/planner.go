package stack

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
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
	// Screen, if set, may refuse a service as it would refuse a request to create it.
	Screen func(request proto.Message) error
}

// deploymentOf returns a deployment of r to Store or a fork of it.
func (s *Planner) deploymentOf(r *request, over *store.Store) *deployment {
	d := newDeployment(r, over, s.Control(over))
	d.screen = s.Screen
	return d
}

// plan reports what deploying a stack would do.
func (s *Planner) plan(ctx context.Context, r *request) (*skep.StackPlan, error) {
	p, err := s.predict(ctx, r)
	if err != nil {
		return nil, err
	}
	p.plan.LoopbackDecided = slices.ContainsFunc(r.services, func(s *skep.StackService) bool { return s.LoopbackPorts != "" })
	for _, c := range p.plan.Changes {
		if service := p.services[c.Name]; service != nil && c.Kind == store.KindService.String() {
			c.Warnings = append(c.Warnings, state.ScheduleWarnings(service.Spec, s.Now())...)
		}
	}
	noteDrift(p.before, p.plan)
	return p.plan, nil
}

// prediction is the result of deploying a stack to a fork of the store.
type prediction struct {
	plan          *skep.StackPlan
	before, after *store.Snapshot
	// services holds the declared services with their specs as written, by name.
	services map[string]*skep.StackService
	// prunesLast is set if services are removed after all others have been deployed.
	prunesLast bool
	// unplaced counts the tasks without a node before that happens, and crowded names their services.
	unplaced int
	crowded  []string
}

// predict prunes as late as possible, but early enough for tasks that need the room.
func (s *Planner) predict(ctx context.Context, r *request) (*prediction, error) {
	before, err := s.stateFor(ctx, r.specs()...)
	if err == nil && s.WithReports != nil && lacksNetwork(r, before) { // a node may have it as a bridge
		before, err = s.WithReports(ctx)
	}
	if err != nil {
		return nil, err
	}
	late, err := s.simulate(ctx, r, before, nil)
	if err != nil || late.unplaced == 0 || !late.prunesLast {
		return late, err
	}
	early, err := s.simulate(ctx, r, before, late.crowded)
	if err != nil || early.unplaced >= late.unplaced {
		return late, err
	}
	early.plan.NeedRoom = late.crowded
	return early, nil
}

// predictValid is predict with the first problem of the stack as an error.
func (s *Planner) predictValid(ctx context.Context, r *request) (*prediction, error) {
	p, err := s.predict(ctx, r)
	if err == nil && len(p.plan.Problems) > 0 {
		first := p.plan.Problems[0]
		return nil, model.Errorf(model.Invalid, "%s %.80s: %s", first.Kind, first.Name, first.Message)
	}
	return p, err
}
