package sim

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

func (w *world) statusOf(s *store.Snapshot, svc *api.Service) *skep.ServiceConvergence {
	return orchestrator.ConvergenceAt(w.Now(), svc, s.TasksOf(svc.GetId()), &s.Nodes)
}

// checkStatus checks that the status that users see agrees with the idle loops: a service is
// progressing only while something is left to happen, and converged only if no replica has yet to start
// or stop.
func (w *world) checkStatus(s *store.Snapshot, svc *api.Service) {
	busy, starting, stopping := model.Updating(svc), false, false
	for t := range s.TasksOf(svc.GetId()) {
		steady := runs(t) && t.GetDesiredState() == api.TaskState_RUNNING
		busy = busy || wanted(t) && state.Moving(t) || wanted(t) && !steady && !completed(t) || !ended(t) && !steady
		starting = starting || live(t) && (!runs(t) || state.Moving(t)) && t.GetSlot() > 0
		stopping = stopping || !wanted(t) && w.executes(t) && !onLostNode(s, t)
	}
	switch c := w.statusOf(s, svc); {
	case c.GetState() == skep.ServiceConvergence_PROGRESSING && !busy && !w.justRestarted(s, svc):
		w.fail("nothing is left to happen to %s, but its status is {%v}", svc.GetId(), c)
	case c.GetState() == skep.ServiceConvergence_CONVERGED && starting:
		w.fail("a replica of %s has yet to start or move, but its status is {%v}", svc.GetId(), c)
	case c.GetState() == skep.ServiceConvergence_CONVERGED && stopping:
		w.fail("a task of %s has yet to stop, but its status is {%v}", svc.GetId(), c)
	case c.GetState() == skep.ServiceConvergence_CONVERGED && !model.Job(svc.GetSpec()):
		w.checkConverged(s, svc)
		w.checkPortsOpen(s, svc)
	}
}

// justRestarted reports whether a task of svc follows an exit in its slot and has run for under 30 seconds
// by the managers' clock, which may have been set back.
func (w *world) justRestarted(s *store.Snapshot, svc *api.Service) bool {
	young := func(t *api.Task) bool { return live(t) && w.Now().Sub(model.StateChangedAt(t)) < 30*time.Second }
	for _, tasks := range slotsOf(s, svc) {
		if slices.ContainsFunc(tasks, young) && slices.ContainsFunc(tasks, model.EndedByItself) {
			return true
		}
	}
	return false
}
