package healthreport

import (
	"fmt"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// notedExits is how many routine exits in a row get a note. A single one also follows a restart of the machine.
const notedExits = 3

// noteRoutineExits counts the exits of a worker that keeps exiting by design.
func (h *check) noteRoutineExits(svc *api.Service) {
	exits := 0
	for t := range h.Snapshot.TasksOf(svc.GetId()) {
		lasts := h.Now.Sub(t.GetMeta().GetCreatedAt().AsTime()) > taskhistory.StableRunTime
		if model.Wanted(t.GetDesiredState()) && !lasts {
			exits = max(exits, state.RoutineCount(t))
		}
	}
	if exits < notedExits {
		return
	}
	h.report(finding{
		kind: problem.RoutineExits, about: ofService(svc),
		what: fmt.Sprintf("service %s has exited with status 0 and been restarted %d times in a row", store.NameOf(svc), exits),
		why:  "that is usual for a queue worker, and does not count as a crash",
	})
}
