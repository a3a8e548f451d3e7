package status

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// Convergence returns how far a service is from its spec, for code that waits for a change. Unlike the
// orchestrator, it does not count a server that exited with status 0 as completed, or a paused container as running,
// and it waits for loopback ports.
func Convergence(now time.Time, s *store.Snapshot, svc *api.Service) *skep.ServiceConvergence {
	c := orchestrator.ConvergenceAt(now, svc, s.TasksOf(svc.GetId()), &s.Nodes)
	showPaused(c, s, svc)
	if c.State != skep.ServiceConvergence_CONVERGED {
		c.Wait = waitOf(s, svc)
		showAwaitedProxy(c, s, svc)
	}
	if ports, reason := loopbackState(s, svc); reason != "" && c.State == skep.ServiceConvergence_CONVERGED {
		c.State, c.Reason = ports, reason
	}
	if c.Completed == 0 || !IsServer(s, svc) {
		return c
	}
	c.GivenUp, c.Completed = c.GivenUp+c.Completed, 0
	if c.State == skep.ServiceConvergence_FAILED || model.Updating(svc) { // an update's own rules decide its outcome
		return c
	}
	c.State, c.Reason = skep.ServiceConvergence_FAILED, "it exited with status 0 and will not be restarted"
	if exited := Exited(s, svc); len(exited) > 0 {
		if state.Unhealthy(exited[0]) {
			c.Reason = state.KilledByCheck + "; " + c.Reason
		}
		c.Reason, c.FailedTaskId = describe.TaskName(exited[0])+": "+c.Reason, exited[0].GetId()
	}
	return c
}

// IsServer reports whether svc is meant to keep running although its restart policy accepts exit status 0. That is
// so if its spec looks like that of a server or another service of its stack waits for it to be healthy, unless one
// waits for it to complete. A migration often shares the definition of its application, including the health check.
func IsServer(s *store.Snapshot, svc *api.Service) bool {
	if model.Job(svc.GetSpec()) {
		return false
	}
	awaited := awaitedConditions(s, svc)
	return (converge.Serves(svc.GetSpec()) || awaited["service_healthy"]) && !awaited["service_completed_successfully"]
}

// Exited returns, oldest first, the tasks of svc that exited with status 0 and have no successor.
func Exited(s *store.Snapshot, svc *api.Service) []*api.Task {
	newest := map[string]*api.Task{}
	for _, t := range slices.SortedFunc(s.TasksOf(svc.GetId()), model.ByCreation) {
		slot := strconv.FormatUint(t.GetSlot(), 10)
		if model.IsGlobal(svc.GetSpec()) {
			slot = t.GetNodeId()
		}
		if earlier := newest[slot]; earlier == nil || !model.Wanted(earlier.GetDesiredState()) || model.Wanted(t.GetDesiredState()) {
			newest[slot] = t // the failed task of a start-first update leaves the slot to its predecessor
		}
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(newest), model.ByCreation), func(t *api.Task) bool {
		return t.GetStatus().GetState() != api.TaskState_COMPLETE || t.GetDesiredState() == api.TaskState_REMOVE
	})
}

// awaitedConditions returns what the services of the newest readable revision of its stack require of svc.
func awaitedConditions(s *store.Snapshot, svc *api.Service) map[string]bool {
	conditions := map[string]bool{}
	for _, r := range slices.Backward(revision.List(s, StackOf(svc))) {
		content, err := revision.Content(s, StackOf(svc), r)
		if err != nil {
			continue
		}
		for _, other := range content.Services {
			for _, d := range other.GetDependsOn() {
				if d.GetService() == store.NameOf(svc) {
					conditions[d.GetCondition()] = true
				}
			}
		}
		break
	}
	return conditions
}
