package scheduler

import (
	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// earlierWriter returns the container that keeps t from taking the route r, or nil. A task with desired state READY
// may be prepared meanwhile, because the orchestrator applies the same rule before it starts one.
func (p *planner) earlierWriter(t *api.Task, r route) *claims.TaskWriter {
	if r.waitFor != "" || t.GetDesiredState() < api.TaskState_RUNNING || !claims.MayHaveLocalData(t.GetSpec()) {
		return nil
	}
	if r.to != nil {
		return p.claims.EarlierWriter(p.s, r.to.object, t)
	}
	return p.claims.EarlierWriterAnywhere(p.s, t)
}

// awaitUnknownWriter changes r while a container may still be stopping of which a restored swarm can learn nothing.
func (p *planner) awaitUnknownWriter(t *api.Task, r route) route {
	home, until := p.claims.UnknownWriter(p.s, t)
	if home.NodeID() != r.to.id || !until.After(p.env.Now) {
		return r
	}
	p.out.WakeAt(key{data: dataKey{op: steerTask, id: t.GetId()}}, until)
	return route{waitFor: r.to.id}
}

// containerStopped reports whether a change ends a task on its node, or shows that its container no longer runs again.
func containerStopped(prev, cur *api.Task) bool {
	if holds(prev) {
		return !holds(cur)
	}
	return state.EndedContainerOf(prev).RunsAgain && !state.EndedContainerOf(cur).RunsAgain
}

// confirmStop asks for the report that shows whether the container of a task that has ended on a node is gone. It does
// so only for the tasks that have asked already: a later one asks for itself.
func (p *planner) confirmStop(nodeID string) {
	n, _ := p.s.Nodes.Get(nodeID)
	if model.NodeLost(n) || !pair.MachineOf(p.s.Nodes.Get, n).Paired() {
		return
	}
	anyParked := p.byHome[nodeID] != nil || p.byHome[forReports] != nil
	if anyParked || p.hasUnstartedDataTask(nodeID) {
		p.requestReport(nodeID)
	}
}

// hasUnstartedDataTask reports whether a node has a task with local data that has yet to be assigned or told to start.
func (p *planner) hasUnstartedDataTask(nodeID string) bool {
	for t := range p.s.TasksOn(nodeID) {
		unstarted := t.GetDesiredState() < api.TaskState_RUNNING || pending(t)
		if unstarted && claims.MayWaitForWriter(p.s, t) {
			return true
		}
	}
	return false
}
