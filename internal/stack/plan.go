package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

func (s *Server) plan(ctx context.Context, r *request) (*skep.StackPlan, error) {
	before := s.Store.Read()
	sim := newSimulation(before, s.Now())
	defer sim.close()
	d := s.newDeployment(r, sim.store)
	problems := problems{seen: map[objectKey]bool{}}
	for _, pruned := range d.prunable() {
		sim.follow(pruned.Id, false)
	}
	if err := d.prepare(ctx, problems.add); err != nil {
		return nil, err
	}
	written := map[string]*api.Service{}
	slices.SortStableFunc(r.services, func(a, b *skep.StackService) int { return cmp.Compare(a.Stage, b.Stage) })
	for i, service := range r.services {
		if i > 0 && service.Stage != r.services[i-1].Stage {
			if err := sim.settle(ctx); err != nil {
				return nil, err
			}
		}
		name := service.Spec.Annotations.Name
		v, err := d.service(ctx, service.Spec)
		if err := problems.add(errorOf(store.KindService, name, cmp.Or(err, checkCompletes(service)))); err != nil {
			return nil, err
		}
		if written[name] = v; v != nil {
			sim.follow(v.Id, service.AwaitedToComplete)
		}
	}
	if len(problems.list) > 0 {
		d.hideInProblems(sim.store.Read(), problems.list)
		return &skep.StackPlan{Stack: r.options.Name, Problems: problems.list}, nil
	}
	if err := cmp.Or(sim.settle(ctx), d.collect(ctx)); err != nil {
		return nil, err
	}
	changed := false
	for _, c := range d.changes {
		changed = changed || c.Action != skep.StackChange_NONE && c.Action != skep.StackChange_RETRY && c.Action != skep.StackChange_COLLECT
		if c.Kind == store.KindService.String() {
			old, _ := before.Services.Named(c.Name)
			c.Revision = d.revision(old)
			sim.describe(c, old, written[c.Name])
		}
	}
	for _, left := range d.undeclared() { // none is left after pruning
		d.record(store.KindService, store.NameOf(left), skep.StackChange_NONE).Warnings = []string{"it is not in the files and stays; --prune removes it"}
	}
	return &skep.StackPlan{Stack: r.options.Name, Changed: &changed, Changes: d.changes, Truncated: sim.truncated}, nil
}

// checkCompletes rejects waiting for the completion of a service whose tasks are always restarted.
func checkCompletes(s *skep.StackService) error {
	policy := s.Spec.GetTask().GetRestart()
	if s.AwaitedToComplete && !model.Job(s.Spec) && (policy == nil || policy.Condition == api.RestartPolicy_ANY) {
		return model.Errorf(model.Invalid, "another service waits for it to complete, but it is restarted whenever it exits; "+
			"set deploy.restart_policy.condition to none or on-failure")
	}
	return nil
}

// problems collects the first error of each object.
type problems struct {
	list []*skep.StackProblem
	seen map[objectKey]bool
}

// add records the objects that err concerns. It returns err if that is no fault of the stack.
func (p *problems) add(err error) error {
	outer, ok := errors.AsType[*objectError](err)
	if kind := model.KindOf(err); !ok || kind == model.Internal || kind == model.Unavailable || kind == model.Unknown {
		return err
	}
	if missing, ok := outer.err.(interface{ Unwrap() []error }); ok {
		for _, err := range missing.Unwrap() {
			if err := p.add(err); err != nil {
				return err
			}
		}
	} else if !p.seen[outer.objectKey] {
		p.seen[outer.objectKey] = true
		p.list = append(p.list, &skep.StackProblem{Kind: outer.kind.String(), Name: outer.name, Message: outer.err.Error()})
	}
	return nil
}

// describe adds the effects on a service's tasks to its change. old is nil for a new service, and
// written for a removed one.
func (s *simulation) describe(c *skep.StackChange, old, written *api.Service) {
	service, after := cmp.Or(written, old), s.store.Read()
	c.Unplaced = s.unplacedTasks(service.Id)
	if c.Action == skep.StackChange_NONE {
		return
	}
	filled := map[string]bool{} // slots with a new task
	for t := range after.TasksOf(service.Id) {
		if _, existed := s.before.Tasks.Get(t.Id); !existed {
			filled[slotName(service, t)] = true
		}
	}
	started := maps.Clone(filled)
	var replaced []*api.Task
	for _, t := range slices.SortedFunc(s.before.TasksOf(service.Id), bySlot) {
		now, _ := after.Tasks.Get(t.Id)
		if !live(t) || model.Wanted(now.GetDesiredState()) || model.EndedByItself(now) {
			continue
		}
		task := &skep.PlannedTask{Id: t.Id, Name: slotName(service, t), NodeId: t.NodeId}
		if delete(started, task.Name); filled[task.Name] {
			c.Replaced, replaced = append(c.Replaced, task), append(replaced, t)
		} else {
			c.Stopped = append(c.Stopped, task)
		}
	}
	c.Started = uint32(len(started))
	c.Warnings = append(c.Warnings, s.dataWarnings(service)...)
	for _, f := range c.Fields {
		f.Restarts = s.restartsFor(sectionOf(f.Path), old, written, replaced)
	}
	if now, _ := after.Services.Get(service.Id); written != nil && !s.truncated {
		if model.UpdatePaused(now) {
			c.Warnings = append(c.Warnings, "the update would pause, because a new task would not start in time")
		} else if now.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED {
			c.Warnings = append(c.Warnings, "the update would be rolled back, because a new task would not start in time")
		}
	}
}

// restartsFor counts the replaced tasks that the change to one section would replace by itself.
func (s *simulation) restartsFor(changed section, old, written *api.Service, replaced []*api.Task) (n uint32) {
	if changed == sectionTask || model.Job(written.GetSpec()) {
		return uint32(len(replaced))
	}
	for _, t := range replaced {
		spec := &api.ServiceSpec{Task: model.Shallow(t.GetSpec()), Endpoint: t.GetEndpoint().GetSpec()}
		switch changed {
		case sectionPlacement:
			spec.Task.Placement = written.GetSpec().GetTask().GetPlacement()
		case sectionEndpoint:
			spec.Endpoint = written.GetSpec().GetEndpoint()
		default:
			return 0
		}
		if node, _ := s.before.Nodes.Get(t.NodeId); model.Outdated(&api.Service{Id: old.Id, Spec: spec}, t, node) {
			n++
		}
	}
	return n
}

// unplacedTasks groups the slots of a service that never got a node by reason.
func (s *simulation) unplacedTasks(serviceID string) []*skep.UnplacedTasks {
	counts := map[string]uint32{}
	for _, reason := range s.followed[serviceID].unplaced {
		counts[reason]++
	}
	var groups []*skep.UnplacedTasks
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		groups = append(groups, &skep.UnplacedTasks{Count: counts[reason], Reason: reason})
	}
	return groups
}

// live reports whether a task is running or is meant to start.
func live(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}

func bySlot(a, b *api.Task) int {
	return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.NodeId, b.NodeId), model.ByCreation(a, b))
}

// slotName returns "web.2", or "web.NODE" for a global service.
func slotName(service *api.Service, t *api.Task) string {
	name := service.GetSpec().GetAnnotations().GetName()
	if model.IsGlobal(service.GetSpec()) {
		return name + "." + t.NodeId
	}
	return fmt.Sprintf("%s.%d", name, t.Slot)
}
