package stack

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/deploy"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/store"
)

// undo starts the deploy that undoes r, and ends r after it.
func (l *Leader) undo(ctx context.Context, r *run) error {
	id := r.record.Id + " undo"
	s := l.planner.Store.Read()
	switch undo, started := collection.Deploys().Get(s, state.DeployID(r.record.Stack, id)); {
	case started && r.record.UndoId == "":
		r.Undoing(id)
	case started && undo.Phase != skep.StackDeploy_ENDED:
	case r.record.UndoId != "":
		r.Undone()
	default:
		u := r.planUndo(s, pointsToUndo(s, r.record))
		if u.Empty() {
			r.Undone(u.Warnings...)
			break
		}
		if err := l.startUndo(r.asCaller(ctx), r, id, u); err != nil {
			return err
		}
		r.Undoing(id)
	}
	return r.Run.Save(ctx, r)
}

func (r *run) planUndo(s *store.Snapshot, points []*skep.ReturnPoint) deploy.Undo {
	current := map[string]*api.Service{}
	for _, v := range servicesOf(s, r.record.Stack) {
		current[store.NameOf(v)] = v
	}
	allowed := func(spec *api.ServiceSpec) bool { return r.checkRights(s, spec) == nil }
	return deploy.PlanUndo(r.files(), points, current, allowed)
}

// acceptRollbacks lets the undo r write a selected service that has rolled back since r was planned, if a new plan
// would give it the same spec. The rollback may have stopped at what a superseded deploy wrote.
func (r *run) acceptRollbacks(d *deployment) {
	s := r.leader.planner.Store.Read()
	for _, planned := range d.services {
		name := planned.Spec.Annotations.Name
		v, exists := s.Services.Named(name)
		if !exists || !rolledBack(v) || !slices.Contains(d.options.Services, name) {
			continue
		}
		point, kept := collection.ReturnPoints().Get(s, state.ReturnPointID(r.record.Stack, name))
		if !kept || d.revision(v) == d.revision(&api.Service{Spec: planned.Spec}) {
			continue
		}
		if again := r.planUndo(s, []*skep.ReturnPoint{point}).Services; len(again) == 1 && proto.Equal(again[0].Spec, planned.Spec) {
			d.options.Revisions[name] = d.revision(v)
		}
	}
}

func (l *Leader) startUndo(ctx context.Context, of *run, id string, u deploy.Undo) error {
	options, runOptions := deploy.UndoOptions(of.record, of.files(), u)
	r, p, refusal, err := l.predictUndo(ctx, options, u)
	if err != nil {
		return err
	}
	d := deploy.NewRecord(id, deploy.Files{Options: r.options, Services: r.services}, runOptions, p.plan, l.planner.Now())
	d.Undoes, d.Caller, d.Warnings = of.record.Id, of.record.Caller, u.Warnings
	record := &skep.StackRecord{Id: id}
	if refusal != "" {
		d.Outcome, d.Cause = skep.StackDeploy_REFUSED, refusal
	} else {
		intended := map[string]*skep.StackService{}
		for _, service := range r.services {
			intended[service.Spec.Annotations.Name] = service
		}
		record.Restores = restoredByUndo(of.record, p.before, p.after, intended)
	}
	return l.start(ctx, d, r, record, p, nil)
}

// predictUndo leaves out the services that cannot return, for example because their secret was removed, so that
// the others do. refusal describes the first of those.
func (l *Leader) predictUndo(ctx context.Context, options *skep.StackOptions, u deploy.Undo,
) (_ *request, _ *prediction, refusal string, _ error) {
	s := l.planner.Store.Read()
	options.PruneListed, options.Revisions = true, map[string]string{}
	for _, name := range u.Remove {
		v, _ := s.Services.Named(name)
		options.Revisions[name] = l.planner.deploymentOf(newRequest(options), l.planner.Store).revision(v)
	}
	unscreened := *l.planner
	unscreened.Screen = nil
	predict := func(services []*skep.StackService) (*request, *prediction, error) {
		var parts []*skep.StackPart
		for _, service := range services {
			parts = append(parts, &skep.StackPart{Part: &skep.StackPart_Service{Service: service}})
		}
		r, err := requestOf(options, parts)
		if err != nil {
			return nil, nil, err
		}
		p, err := unscreened.predict(ctx, r)
		return r, p, err
	}
	r, p, err := predict(u.Services)
	if err != nil || len(p.plan.Problems) == 0 {
		return r, p, "", err
	}
	var possible []*skep.StackService
	for _, service := range u.Services {
		_, with, err := predict(append(slices.Clone(possible), service))
		switch {
		case err != nil:
			return nil, nil, "", err
		case len(with.plan.Problems) == 0:
			possible = append(possible, service)
		case refusal == "":
			first := with.plan.Problems[0]
			refusal = fmt.Sprintf("service %s cannot return: %s %s: %s", service.Spec.Annotations.Name, first.Kind, first.Name, first.Message)
		}
	}
	r, p, err = predict(possible)
	return r, p, refusal, err
}
