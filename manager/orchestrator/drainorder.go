package orchestrator

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/depends"
	"skep/internal/service/stopdelay"
	"skep/model"
	"skep/store"
)

// drainStage orders the tasks of a drained machine. A task stops once those of all earlier stages have stopped.
type drainStage uint8

const (
	stageMovable   drainStage = iota
	stageImmovable            // it is down until the drain ends, and the movable tasks may need it
	stageGlobal
)

// stageOf returns the stage of t. If a service that it depends on leaves in an earlier one, t stops in that one.
func (p *planner) stageOf(svc *api.Service, t *api.Task) drainStage {
	stage := p.ownStage(svc, t)
	if stage == stageMovable {
		return stage
	}
	for _, name := range p.stacks().Of(svc).Needed(store.NameOf(svc)) {
		needed, _ := p.s.Services.Named(name)
		for _, other := range p.leavingTasks(needed) {
			stage = min(stage, p.ownStage(needed, other))
		}
	}
	return stage
}

func (p *planner) ownStage(svc *api.Service, t *api.Task) drainStage {
	switch {
	case model.IsGlobal(svc.GetSpec()):
		return stageGlobal
	case claims.WaitsForData(p.s, svc) && len(p.claims.Mounts(p.s, svc, t)) > 0, p.staysWithHost(svc):
		return stageImmovable
	}
	return stageMovable
}

// staysWithHost reports whether svc waits for its machine because it uses it. One that only waits for its project's data
// stops before that data's service does.
func (p *planner) staysWithHost(svc *api.Service) bool {
	if !placement.IsSingle(svc.GetSpec()) {
		return false
	}
	swarm := placement.New(p.s, &p.claims)
	return len(swarm.HostUses(svc)) > 0 && swarm.TieOf(svc).Waits
}

// tasksAhead returns the tasks that have yet to stop before that of m, by service.
func (d *disruption) tasksAhead(m departure) map[*api.Service][]*api.Task {
	stage := d.stageOf(d.svc, m.task)
	if stage == stageMovable {
		return nil
	}
	ahead := map[*api.Service][]*api.Task{}
	for _, t := range d.machineTasks(d.nodeOf(m.task)) {
		if svc, ok := d.s.Services.Get(t.GetServiceId()); ok && !d.stopped(t) && d.stageOf(svc, t) < stage {
			ahead[svc] = append(ahead[svc], t)
		}
	}
	return ahead
}

// awaitedStage returns why the drain has not reached the stage of m, or "".
func (d *disruption) awaitedStage(m departure) string {
	switch {
	case len(d.tasksAhead(m)) == 0:
		return ""
	case m.slot.pinned():
		return "global tasks stop after the other tasks of the node"
	}
	return "tasks that stay with their data stop after those that can move"
}

// drainDeadline returns how long the drain of m may take, including the stop delays of the earlier stages.
func (d *disruption) drainDeadline(m departure) time.Duration {
	var longest [stageGlobal]time.Duration
	for svc, tasks := range d.tasksAhead(m) {
		var running [stageGlobal]int
		for _, t := range tasks {
			if stage := d.stageOf(svc, t); runs(t) {
				running[stage]++
				longest[stage] = max(longest[stage], stopdelay.Total(svc, running[stage]))
			}
		}
	}
	delays := longest[stageMovable] + longest[stageImmovable]
	if !m.slot.pinned() {
		delays += stopdelay.Total(d.svc, len(d.departures))
	}
	return stopdelay.MoveDeadline(d.svc, delays)
}

func (p *planner) stacks() *depends.Stacks {
	if p.stackGraphs == nil {
		p.stackGraphs = depends.In(p.s)
	}
	return p.stackGraphs
}

// leavingTasks returns the tasks of svc, which may be nil, that have yet to stop on a drained node.
func (p *planner) leavingTasks(svc *api.Service) []*api.Task {
	if svc == nil {
		return nil
	}
	return slices.DeleteFunc(slices.SortedFunc(p.s.TasksOf(svc.GetId()), model.ByCreation), func(t *api.Task) bool {
		return p.stopped(t) || !drained(p.nodeOf(t))
	})
}

// dependents returns the services that depend on that of d, directly or through others, sorted by name.
func (d *disruption) dependents() (services []*api.Service) {
	g := d.stacks().Of(d.svc)
	for _, name := range slices.Sorted(maps.Keys(g)) {
		if svc, exists := d.s.Services.Named(name); exists && slices.Contains(g.Needed(name), store.NameOf(d.svc)) {
			services = append(services, svc)
		}
	}
	return services
}

// stopMargin is how long a node may take to stop a task and report that, beyond the task's grace period.
const stopMargin = 10 * time.Second

// awaitDependents returns the wait of m for the tasks that depend on it and that a drain stops, on any node. Their deadline
// may pass together with its own, so the wait outlasts that by the time that they need to stop one after another.
func (d *disruption) awaitDependents(m departure) (_ moveStep, waits bool) {
	limit := m.Deadline
	var leaving []*api.Task
	for _, svc := range d.dependents() {
		leaving = append(leaving, d.leavingTasks(svc)...)
		delays := stopdelay.Total(svc, int(d.fullSize(svc)))
		limit = limit.Add(delays + model.StopGrace(svc.GetSpec().GetTask()) + stopMargin)
	}
	awaited := d.stacks().Awaited(m.task, leaving)
	if len(awaited) == 0 || !limit.After(d.env.Now) {
		return moveStep{}, false
	}
	dependent, _ := d.s.Services.Get(awaited[0].GetServiceId())
	return moveStep{reason: slotName(dependent, awaited[0]) + " depends on it, and stops first", retry: limit}, true
}
