package insight

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/control/orchestrator"
	"skep/control/scheduler"
	"skep/model"
	"skep/store"
)

// ExplainService reports why a service has not converged.
func (s *Server) ExplainService(_ context.Context, r *skep.ExplainServiceRequest) (*skep.ServiceExplanation, error) {
	snapshot := s.cfg.Store.Read()
	svc, ok := snapshot.Services.Get(r.GetServiceId())
	if !ok {
		return nil, model.Errorf(model.NotFound, "service %.80q not found", r.GetServiceId())
	}
	return explainService(s.cfg.Now(), snapshot, svc), nil
}

func explainService(now time.Time, s *store.Snapshot, svc *api.Service) *skep.ServiceExplanation {
	e := &skep.ServiceExplanation{ServiceId: svc.GetId(), Name: svc.GetSpec().GetAnnotations().GetName(), Update: svc.GetUpdateStatus().GetMessage()}
	places, givenUp, completed := map[place]bool{}, map[place]bool{}, 0
	var not []*api.Task
	for t := range s.TasksOf(svc.GetId()) {
		at, state := placeOf(svc, t), t.GetStatus().GetState()
		switch {
		case model.Job(svc.GetSpec()) && state == api.TaskState_COMPLETE:
			if t.GetJobIteration().GetIndex() == svc.GetJobStatus().GetJobIteration().GetIndex() {
				completed++
			}
			continue
		case orchestrator.GivenUp(s, t):
			givenUp[at] = true
		case !model.Wanted(t.GetDesiredState()):
			continue
		}
		places[at] = places[at] || state == api.TaskState_RUNNING
		if state != api.TaskState_RUNNING {
			not = append(not, t)
		}
	}
	slices.SortFunc(not, func(a, b *api.Task) int { return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), model.ByCreation(a, b)) })
	running, over := 0, 0
	for at, runs := range places {
		switch {
		case runs:
			running++
		case givenUp[at]:
			over++
		}
	}
	e.Verdict = fmt.Sprintf("%d of its %d tasks run", running, len(places))
	if model.Job(svc.GetSpec()) {
		e.Verdict = fmt.Sprintf("%d tasks have completed, %d run, %d wait", completed, running, len(places)-running-over)
	}
	if over > 0 {
		e.Verdict += fmt.Sprintf(", %d given up", over)
	}
	e.Verdict += "."
	reporter := sync.OnceValue(func() *scheduler.Reporter { return scheduler.NewReporter(s) })
	for _, t := range not[:min(len(not), maxExplained)] {
		e.Tasks = append(e.Tasks, explainTask(now, s, t, reporter))
	}
	e.More = uint32(len(not) - len(e.Tasks))
	if model.UpdatePaused(svc) {
		e.Next = pausedUpdateAdvice(svc)
	}
	if model.Everywhere(svc.GetSpec()) {
		e.LeftOut = leftOut(s, svc, reporter())
	}
	return e
}

// place is where a task belongs: a slot, or a node where a service has a task on each. While an update starts the new
// task first there are two in one.
type place struct {
	slot uint64
	node string
}

func placeOf(svc *api.Service, t *api.Task) place {
	if model.Everywhere(svc.GetSpec()) {
		return place{node: t.GetNodeId()}
	}
	return place{slot: t.GetSlot()}
}

// pausedUpdateAdvice returns the suggested action for a paused update.
func pausedUpdateAdvice(svc *api.Service) string {
	name := svc.GetSpec().GetAnnotations().GetName()
	return fmt.Sprintf("revert with 'swarmctl service rollback %s', or continue with 'swarmctl service resume %[1]s'", name)
}

// leftOut returns the nodes that have no task of a global service, with the reasons.
func leftOut(s *store.Snapshot, svc *api.Service, reporter *scheduler.Reporter) []*skep.NearMiss {
	has := map[string]bool{}
	for t := range s.TasksOf(svc.GetId()) {
		if model.Wanted(t.GetDesiredState()) {
			has[t.GetNodeId()] = true
		}
	}
	r := reporter.On(&api.Task{ServiceId: svc.GetId(), Spec: svc.GetSpec().GetTask(), Endpoint: svc.GetEndpoint()})
	out := slices.DeleteFunc(r.Misses, func(m scheduler.Miss) bool { return has[m.Node.GetId()] })
	return nearest(out, maxExplained)
}
