package healthreport

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/fencing"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// longHold is how long a replica may stay stopped after 'docker stop' before that is critical. Most copies take less.
const longHold = 15 * time.Minute

// checkEndedContainers reports what Docker's own commands have done to the containers of tasks.
func (h *check) checkEndedContainers() {
	if h.Snapshot == nil {
		return
	}
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(h.Snapshot.Services.All(), byName) {
		var recorded []*api.Task
		for t := range h.Snapshot.TasksOf(svc.GetId()) {
			if state.EndedContainerOf(t) != (state.EndedContainer{}) {
				recorded = append(recorded, t)
			}
		}
		slices.SortFunc(recorded, func(a, b *api.Task) int { return model.ByCreation(b, a) })
		h.checkOutsideStops(svc, recorded)
		h.checkUnmanagedContainers(svc, recorded)
	}
}

// checkOutsideStops reports the first of tasks whose stop from outside still matters.
func (h *check) checkOutsideStops(svc *api.Service, tasks []*api.Task) {
	for _, t := range slices.Backward(tasks) { // the oldest hold is the worst
		if fencing.Held(t) {
			h.reportHold(svc, t)
			return
		}
	}
	for _, t := range tasks {
		if !state.LeftStopped(t) || model.Job(svc.GetSpec()) {
			continue
		}
		replaced := fencing.WasReplaced(h.Snapshot, t)
		if replaced && endedWithRestore(h.Snapshot, t) {
			continue // a deploy or a move that the restored swarm has forgotten may have stopped it
		}
		name, since := describe.TaskName(t), h.Now.Sub(state.EndedContainerOf(t).StoppedAt)
		f := finding{kind: problem.StoppedFromOutside, about: ofService(svc)}
		replacedAtOnce := replaced && fencing.PolicyReplaces(t) // otherwise it stayed stopped until a user started it
		switch {
		case !replaced && !state.StackStopped(svc.GetSpec()):
			f.what = fmt.Sprintf("task %s was stopped from outside, and is not running", name)
			f.why = fmt.Sprintf("Docker was told to stop its container %s ago, and its restart policy allows no replacement", durationText(since))
			f.next = fmt.Sprintf("run 'swarmctl service restart %s'", store.NameOf(svc))
		case replacedAtOnce && since < state.OutsideStopMemory && fencing.HasData(h.Snapshot, t):
			f.what = fmt.Sprintf("task %s was stopped from outside and replaced", name)
			f.why = fmt.Sprintf("Docker was told to stop its container %s ago, and a new task took over its data, "+
				"so a copy taken then may be inconsistent; this warning ends after a day", durationText(since))
			f.next = stopAdvice(svc)
		default:
			continue
		}
		h.report(f)
		return
	}
}

func (h *check) reportHold(svc *api.Service, t *api.Task) {
	since := h.Now.Sub(state.EndedContainerOf(t).StoppedAt)
	h.report(finding{
		kind: problem.StoppedFromOutside, about: ofService(svc), worse: since >= longHold,
		what: fmt.Sprintf("task %s was stopped from outside, and is not running", describe.TaskName(t)),
		why:  fmt.Sprintf("Docker was told to stop its container %s ago, and it stays stopped in case its data is being copied", durationText(since)),
		next: fmt.Sprintf("unless a script is going to start it, run '%s'", startCommand(svc)),
	})
}

// lacksOnlyHeld reports whether all that svc lacks are replicas which stay stopped after 'docker stop'.
func (h *check) lacksOnlyHeld(svc *api.Service, c *skep.ServiceConvergence) bool {
	var held uint64
	for t := range h.Snapshot.TasksOf(svc.GetId()) {
		if fencing.Held(t) {
			held++
		}
	}
	return held > 0 && c.Running+held >= c.Desired
}

func startCommand(svc *api.Service) string {
	stack, name := status.StackOf(svc), store.NameOf(svc)
	if state.IsProject(svc.GetSpec()) {
		return fmt.Sprintf("swarmctl start -p %s %s", stack, strings.TrimPrefix(name, stack+"_"))
	}
	if stack != "" {
		return "swarmctl stack start " + stack
	}
	return "swarmctl service restart " + name
}

// stopAdvice says how to keep svc stopped for a while.
func stopAdvice(svc *api.Service) string {
	stack, name := status.StackOf(svc), store.NameOf(svc)
	switch {
	case state.IsProject(svc.GetSpec()):
		key := strings.TrimPrefix(name, stack+"_")
		return fmt.Sprintf("in place of 'docker stop' and 'docker start', use 'swarmctl stop %s' and 'swarmctl start %s' "+
			"in the project's folder, and take such a copy again", key, key)
	case stack != "":
		return fmt.Sprintf("in place of 'docker stop' and 'docker start', use 'swarmctl stack stop %s' and 'swarmctl stack start %s', "+
			"and take such a copy again", stack, stack)
	}
	return fmt.Sprintf("in place of 'docker stop', use 'swarmctl service scale %s=0', and take such a copy again; "+
		"a project has 'swarmctl stop' for that", name)
}

// checkUnmanagedContainers reports the first of tasks whose container runs again, and that the leader does not stop.
func (h *check) checkUnmanagedContainers(svc *api.Service, tasks []*api.Task) {
	for _, t := range tasks {
		n := h.node(t.GetNodeId())
		if !state.EndedContainerOf(t).RunsAgain || model.NodeLost(n) || fencing.GetsStopped(h.Snapshot, t) {
			continue
		}
		h.report(finding{
			kind: problem.UnmanagedContainer, about: ofService(svc),
			what: fmt.Sprintf("the container of the ended task %s was started again on node %s", describe.TaskName(t), state.NodeName(n)),
			why:  "Skep does not stop it, because it may be doing one-off work, and neither updates it nor sends requests to it",
			next: fmt.Sprintf("let it finish, or run 'docker stop %s' on %s", model.TaskName(t), state.NodeName(n)),
		})
		return
	}
}
