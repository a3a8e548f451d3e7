package sim

import (
	"slices"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// maybeCancel rejects some of the tasks that are told to start while they are being prepared, as Docker 29 does.
func (w *world) maybeCancel(node string, told map[string]api.TaskState) {
	for _, id := range sortedKeys(told) {
		t, _ := w.Store.Read().Tasks.Get(id)
		starts := told[id] == api.TaskState_READY && w.agent(node).desired[id] > told[id] && wanted(t)
		if !starts || t.GetStatus().GetState() >= api.TaskState_READY || w.rand.IntN(3) > 0 {
			continue
		}
		w.runLoops()
		if t, ok := w.Store.Read().Tasks.Get(id); ok {
			record := w.recordOf(t)
			record.endedAt, record.cancelled = w.Now(), wanted(t)
			w.exec("task %s CANCELLED", id)
		}
	}
}

// checkCancellations checks that no cancelled task of svc has failed an update or left its replica without a task.
func (w *world) checkCancellations(s *store.Snapshot, svc *api.Service) {
	blamed := strings.Fields(svc.GetUpdateStatus().GetMessage())
	for _, tasks := range slotsOf(s, svc) {
		for _, t := range tasks {
			if i := slices.Index(blamed, t.GetId()); i > 2 && blamed[i-3] == "termination" && w.recordOf(t).cancelled {
				w.fail("cancelled task %s failed the update of %s", t.GetId(), svc.GetId())
			}
		}
		last := slices.MaxFunc(tasks, model.ByCreation)
		vacant := last.GetSlot() > 0 && occupies(last) && !slices.ContainsFunc(tasks, wanted)
		if vacant && w.recordOf(last).cancelled && !w.recordOf(last).cutOff {
			w.fail("cancelled task %s was not replaced", last.GetId())
		}
	}
}
