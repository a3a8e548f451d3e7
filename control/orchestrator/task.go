package orchestrator

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
	"skep/internal/workload/taskhistory"
	"skep/model"
	"skep/store"
)

// occupies reports whether t keeps its slot occupied, that is, t is not marked for removal.
func occupies(t *api.Task) bool { return t.GetDesiredState() < api.TaskState_REMOVE }

// wanted reports whether t is meant to run, now or after a delay.
func wanted(t *api.Task) bool { return model.Wanted(t.GetDesiredState()) }

// runs reports whether t is RUNNING, which implies that it passed its health check, if any.
func runs(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_RUNNING }

// goal returns the desired state of a started task: COMPLETE for a job, otherwise RUNNING.
func goal(svc *api.Service) api.TaskState {
	if model.Job(svc.GetSpec()) {
		return api.TaskState_COMPLETE
	}
	return api.TaskState_RUNNING
}

// ended reports whether t is in a terminal state.
func ended(t *api.Task) bool { return model.Terminal(t.GetStatus().GetState()) }

// lost reports whether n is down or removed.
func lost(n *api.Node) bool { return model.NodeLost(n) }

// silent reports whether n has stopped reporting but is not declared down, so its tasks' states are unknown.
func silent(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_DISCONNECTED }

func drained(n *api.Node) bool {
	return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
}

// mayStay reports whether t may stay on n, capacity aside. The placement of global services is checked
// by reconcileGlobal instead.
func (o *orchestrator) mayStay(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	return !lost(n) && (!drained(n) || outlastsDrain(t)) && volumeEvictionReason(s, t).IsZero() &&
		(o.view.global[t.GetServiceId()] || placementHolds(s, n, t))
}

// nodeOf returns the node of t, or nil if t is unassigned or the node was removed.
func (p *planner) nodeOf(t *api.Task) *api.Node {
	n, _ := p.s.Nodes.Get(t.GetNodeId())
	return n
}

// stopped reports whether an unwanted task counts as stopped: it is terminal, was never assigned, or
// is on a lost node.
func (p *planner) stopped(t *api.Task) bool {
	return ended(t) || t.GetStatus().GetState() < api.TaskState_ASSIGNED || lost(p.nodeOf(t))
}

// evictionReason returns why t cannot stay on node. It gives no reason if t has already exited.
func evictionReason(s *store.Snapshot, t *api.Task, node *api.Node) state.Stop {
	switch {
	case ended(t):
		return state.Stop{}
	case node == nil:
		return state.Stop{Code: state.StopNodeRemoved, Name: t.GetNodeId()}
	case lost(node):
		return nodeReason(state.StopNodeDown, node)
	case drained(node):
		return nodeReason(state.StopNodeDrained, node)
	}
	if reason := volumeEvictionReason(s, t); !reason.IsZero() {
		return reason
	}
	if !model.MeetsConstraints(node, t.GetSpec().GetPlacement()) {
		return nodeReason(state.StopConstraints, node)
	}
	return nodeReason(state.StopPlatform, node)
}

// nodeReason returns a stop reason that names n.
func nodeReason(code state.StopCode, n *api.Node) state.Stop {
	return state.Stop{Code: code, Name: state.NodeName(n)}
}

// stop sets the desired state of t to SHUTDOWN and records the reason, if any.
func (p *planner) stop(t *api.Task, reason state.Stop) {
	t = model.Shallow(t)
	if wanted(t) && planned(reason) {
		p.withdraw(t)
	}
	if reason.IsZero() && state.Cancelled(t) {
		reason.Code = state.StopCancelled
	}
	state.SetStopped(t, reason)
	p.out.Update(t)
}

// setDesired writes a new desired state.
func (p *planner) setDesired(t *api.Task, s api.TaskState) {
	t = model.Shallow(t)
	t.DesiredState = s
	if state.IsRetry(t) {
		state.SetRetry(t, false) // this update can cancel it again
	}
	p.out.Update(t)
}

// create adds a task to a slot.
func (p *planner) create(svc *api.Service, at slotID) { p.out.Create(p.newTask(svc, at)) }

// newTask returns the next task of a slot. It has desired state READY if it must wait for a
// predecessor or for the restart delay.
func (p *planner) newTask(svc *api.Service, at slotID) *api.Task { return p.newTaskLike(svc, at, nil) }

// newTaskLike is newTask with the version of the task like, unless that is nil.
func (p *planner) newTaskLike(svc *api.Service, at slotID, like *api.Task) *api.Task {
	if p.status == nil {
		p.status = &api.TaskStatus{
			State:     api.TaskState_NEW,
			Timestamp: timestamppb.New(p.env.Now),
			Message:   "created",
		}
	}
	var others []*api.Task
	if p.view.of(svc.GetId()).count(at.number).all > 0 {
		others = p.slotTasks(key{id: svc.GetId(), slot: at})
	}
	t := &api.Task{
		Id:           p.env.NewID(),
		ServiceId:    svc.GetId(),
		Slot:         at.number,
		NodeId:       at.node,
		Spec:         svc.GetSpec().GetTask(),
		SpecVersion:  svc.GetSpecVersion(),
		Status:       p.status,
		DesiredState: goal(svc),
	}
	if job := svc.GetJobStatus(); job != nil {
		t.JobIteration = job.GetJobIteration()
	}
	if state.Scheduled(svc.GetSpec()) {
		t.Spec, t.SpecVersion = p.specOfRun(svc)
	} else if like != nil {
		t.Spec, t.SpecVersion = withLatestPlacement(svc, like.GetSpec()), like.GetSpecVersion()
	} else if model.UpdatePaused(svc) { // do not spread a spec that may be broken
		if last := incumbent(svc, others); last != nil && p.missingDependency(last.GetSpec()) == "" {
			t.Spec, t.SpecVersion = withLatestPlacement(svc, last.GetSpec()), last.GetSpecVersion()
		} else if !model.WasRollingBack(svc) && svc.GetPreviousSpec() != nil {
			t.Spec, t.SpecVersion = svc.GetPreviousSpec().GetTask(), svc.GetPreviousSpecVersion()
		}
	}
	if last := lastOccupant(others); endingOf(svc, last).attempt || state.Cancelled(last) {
		if id := model.Replaces(last); id != "" && like == nil && (model.Updating(svc) || model.UpdatePaused(svc)) {
			state.SetReplaces(t, id)
		}
		tries := model.TriesAfter(svc, last)
		if state.Cancelled(last) {
			tries = state.Tries(last)
			state.SetRetry(t, true)
		}
		if tries > 0 {
			state.SetTries(t, tries)
		}
	}
	if crashes := crashesInheritedBy(p.env.Now, svc, t, others); crashes > 0 {
		state.SetCrashes(t, crashes)
	}
	taskhistory.Append(others, t, p.env.Now)
	if !p.mayStart(svc, others) {
		t.DesiredState = api.TaskState_READY
	}
	return t
}

// incumbent returns the task whose spec a slot was last running. That is the newest task, unless it is a
// replacement that never took over. A rollback never returns to the task it replaced.
func incumbent(svc *api.Service, tasks []*api.Task) *api.Task {
	last := lastOccupant(tasks)
	for _, t := range tasks {
		if wanted(t) && model.Moving(t) {
			return t
		}
		neverTookOver := t.GetId() == state.StagedFor(last) && !state.StopOf(t).ByUpdate() && model.RanAt(last).IsZero()
		if neverTookOver && !model.WasRollingBack(svc) {
			return t
		}
		if t.GetId() == model.Replaces(last) && !model.WasRollingBack(svc) && model.ExitedDuringUpdate(svc, last) &&
			state.StopOf(t).Code != state.StopUpdated {
			return t
		}
	}
	return last
}

// lastOccupant returns the newest task that is not marked for removal. tasks is sorted oldest first.
func lastOccupant(tasks []*api.Task) *api.Task {
	for _, t := range slices.Backward(tasks) {
		if occupies(t) {
			return t
		}
	}
	return nil
}
