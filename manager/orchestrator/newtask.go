package orchestrator

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
)

// create adds a task to a slot that has none to replace.
func (p *planner) create(svc *api.Service, at slotID) {
	t, _ := p.newTask(svc, at, nil)
	p.out.Create(t)
}

// refill creates the task that follows old, which has exited or was stopped. old may be nil.
func (p *planner) refill(s *slot, old *api.Task) {
	next, rule := p.newTask(s.svc, s.key.slot, old)
	p.out.Create(next)
	if rule == specInherited {
		p.noticeOutdated(s, next)
	}
}

// newTask returns the next task of a slot, and the rule that chose its spec. See nextSpec for old. The task has desired
// state READY if it must wait for a predecessor or for the restart delay.
func (p *planner) newTask(svc *api.Service, at slotID, old *api.Task) (*api.Task, specRule) {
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
	choice := p.nextSpec(svc, others, old)
	t := &api.Task{
		Id:           p.env.NewID(),
		ServiceId:    svc.GetId(),
		Slot:         at.number,
		NodeId:       at.node,
		Spec:         choice.spec,
		SpecVersion:  choice.version,
		JobIteration: svc.GetJobStatus().GetJobIteration(),
		Status:       p.status,
		DesiredState: goal(svc),
	}
	labelRestart(svc, t, lastOccupant(others), choice.rule)
	labelCheckRetries(svc, t)
	if crashes := crashesInheritedBy(p.env.Now, svc, t, others); crashes > 0 {
		state.SetCrashes(t, crashes)
	}
	if count := routineCountInheritedBy(svc, t, lastOccupant(others)); count > 0 {
		state.SetRoutineCount(t, count)
	}
	taskhistory.Append(others, t, p.env.Now)
	if !p.mayStart(svc, others) {
		t.DesiredState = api.TaskState_READY
	}
	return t, choice.rule
}

// labelRestart passes the backoff of last, and its role in an update, on to t if t restarts it.
func labelRestart(svc *api.Service, t, last *api.Task, rule specRule) {
	var tries int
	switch end := endingOf(svc, last); {
	case end.attempt:
		tries = model.TriesAfter(svc, last)
	case end.kind == endCancelled:
		tries = state.Tries(last)
		state.SetRetry(t, true)
	default:
		return
	}
	if tries > 0 {
		state.SetTries(t, tries)
	}
	continuesUpdate := rule == specWhilePaused || rule == specCurrent && model.Updating(svc)
	if id := state.Replaces(last); id != "" && continuesUpdate {
		state.SetReplaces(t, id)
	}
}

// lostToShrinking returns the task that a vacant slot lost because its node shrank, or nil. Abandoned attempts to
// replace that task may be newer, and so may standbys, which never had a node.
func (s *slot) lostToShrinking() *api.Task {
	placed := slices.DeleteFunc(slices.Clone(s.tasks), func(t *api.Task) bool { return t.GetNodeId() == "" })
	last := lastOccupant(placed)
	candidates := []*api.Task{incumbent(s.svc, placed), last}
	if !seenRunning(last) { // last may be an attempt of an update that was superseded
		candidates = append(candidates, taskWithID(placed, state.Replaces(last)))
	}
	candidates = append(candidates, newestWith(placed, seenRunning)) // or one of several attempts
	for _, t := range candidates {
		if endingOf(s.svc, t).kind == endOutOfRoom {
			return t
		}
	}
	return nil
}
