package scheduler

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file applies the table of package placement, and keeps its record.

// routeWithoutData returns the route of a task that its own data does not place.
func (p *planner) routeWithoutData(t *api.Task, d *requirements) route {
	var decided placement.Decision
	if placement.Concerns(t) {
		svc, _ := p.s.Services.Get(t.GetServiceId())
		decided = p.swarm(svc).Decide(t, nodesFor{p, t, d}, p.env.Now)
	}
	if len(decided.Uses) == 0 { // not even a new volume that it shares takes a service from its host
		if r := p.routeWithLinked(t, d, decided); r != (route{}) {
			return r
		}
	}
	switch {
	case decided.Rule == placement.NotCovered:
		return p.routeToHostPort(t, d)
	case decided.Node == nil:
		return route{}
	case !decided.Waits:
		return route{to: p.byID[decided.Node.GetId()]}
	}
	return p.awaitMachine(t, decided)
}

// awaitMachine returns the route of a task that waits for its machine.
func (p *planner) awaitMachine(t *api.Task, decided placement.Decision) route {
	if !p.hasOtherEngine(decided.Node) {
		return route{} // it can go nowhere else, and gets the usual reason
	}
	if decided.Rule == placement.AwaitsDocker {
		p.out.WakeAt(key{data: dataKey{op: steerTask, id: t.GetId()}}, decided.Until)
	}
	return route{waitFor: decided.Node.GetId(), reason: decided.Reason()}
}

// hasOtherEngine reports whether any node but n runs containers.
func (p *planner) hasOtherEngine(n *api.Node) bool {
	return slices.ContainsFunc(p.nodes, func(o *node) bool {
		return o != nil && o.object != nil && o.id != n.GetId() && model.HasRuntime(o.object, model.RuntimeContainer)
	})
}

// swarm returns what decides for the project of svc.
func (p *planner) swarm(svc *api.Service) placement.Swarm {
	return placement.New(p.s, &p.claims).During(p.declaredServices(claims.StackOf(svc)))
}

// nodesFor implements placement.Nodes for one task.
type nodesFor struct {
	p *planner
	t *api.Task
	d *requirements
}

func (f nodesFor) Fits(n *api.Node) bool {
	return f.d.eligible(n) && f.p.hasRoom(f.t, f.d, f.p.byID[n.GetId()])
}

func (f nodesFor) Refuses(n *api.Node) bool {
	return f.p.failures.countRejections(groupOf(f.t), n.GetId(), f.p.now) >= failureThreshold
}

// recordFirstMachine records the node of t, which is being assigned, unless its service has a machine.
func (p *planner) recordFirstMachine(t *api.Task) {
	if state.InProject(t) {
		placement.New(p.s, &p.claims).Assigned(t, p.out)
	}
}

// machineKeys marks the services whose recorded machine a change may have made wrong.
func machineKeys(c store.Change, dirty func(key)) {
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		t := cmp.Or(cur, prev)
		if !state.InProject(t) {
			return
		}
		if runsAsWanted(prev) != runsAsWanted(cur) {
			dirty(key{data: dataKey{op: keepMachine, id: t.GetServiceId()}})
		}
		if endedUnseen(prev, cur) {
			dirty(key{data: dataKey{op: ranOnMachine, id: t.GetId()}})
		}
	case store.KindService: // it may have become single
		prev, _ := c.Old.(*api.Service)
		if cur, _ := c.New.(*api.Service); prev != nil && !placement.IsSingle(prev.GetSpec()) && placement.IsSingle(cur.GetSpec()) {
			dirty(key{data: dataKey{op: keepMachine, id: c.ID()}})
		}
	}
}

func runsAsWanted(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
}

// endedUnseen reports whether a wanted task has run and exited before its node reported it as running.
func endedUnseen(prev, cur *api.Task) bool {
	if prev == nil || !model.Wanted(prev.GetDesiredState()) || prev.GetStatus().GetState() >= api.TaskState_RUNNING {
		return false
	}
	reached := cur.GetStatus().GetState()
	return reached == api.TaskState_COMPLETE || reached == api.TaskState_FAILED && !mayStartElsewhere(cur)
}

// unrecordedKeys marks the services whose machine an older leader has not recorded.
func (s *scheduler) unrecordedKeys(snap *store.Snapshot, dirty func(key)) {
	swarm := placement.New(snap, &s.claims)
	for svc := range snap.Services.All() {
		if swarm.IsStale(svc) {
			dirty(key{data: dataKey{op: keepMachine, id: svc.GetId()}})
		}
	}
}
