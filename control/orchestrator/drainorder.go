package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/placement"
	"skep/internal/volumes/claims"
	"skep/internal/workload/stopdelay"
	"skep/model"
)

// drainStage orders the tasks of a drained machine. A task stops once those of all earlier stages have stopped.
type drainStage uint8

const (
	stageMovable drainStage = iota
	stageHeld               // it is down until the drain ends, and the movable tasks may need it
	stageGlobal
)

func (p *planner) stageOf(svc *api.Service, t *api.Task) drainStage {
	switch {
	case model.IsGlobal(svc.GetSpec()):
		return stageGlobal
	case claims.Holds(p.s, svc) && len(claims.Mounts(svc, t)) > 0, p.staysWithHost(svc):
		return stageHeld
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
	delays := longest[stageMovable] + longest[stageHeld]
	if !m.slot.pinned() {
		delays += stopdelay.Total(d.svc, len(d.departures))
	}
	return stopdelay.MoveDeadline(d.svc, delays)
}
