package insight

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/control/orchestrator"
	"skep/control/scheduler"
	"skep/internal/stack/revision"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// slowStart is how long a service without a running task may take to start one before it counts as down.
const slowStart = 5 * time.Minute

// checkServices reports the services and jobs that do not work, and the updates that were rolled back.
func (h *healthCheck) checkServices() {
	if h.snapshot == nil {
		return
	}
	rolledBack := h.checkStacks()
	reporter := sync.OnceValue(func() *scheduler.Reporter { return scheduler.NewReporter(h.snapshot) })
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(h.snapshot.Services.All(), byName) {
		if state.IsOneOff(svc.GetSpec()) {
			continue
		}
		h.checkService(svc, reporter)
		name, stack := store.NameOf(svc), svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
		if state.RolledBackByItself(svc.GetUpdateStatus()) && !slices.Contains(rolledBack, stack) {
			h.problem(ofService("update-rolled-back", svc.GetId()), skep.Problem_WARNING,
				fmt.Sprintf("the update of service %s was rolled back", name), svc.UpdateStatus.Message,
				fmt.Sprintf("find the cause with 'swarmctl service ps --all %s', then update it again", name))
		}
	}
}

// checkService gives all states of a service one identity, so that passing between them is not a recovery.
func (h *healthCheck) checkService(svc *api.Service, reporter func() *scheduler.Reporter) {
	s, name, isJob := h.snapshot, store.NameOf(svc), model.Job(svc.GetSpec())
	c := orchestrator.ConvergenceAt(h.now, svc, s.TasksOf(svc.GetId()), &s.Nodes)
	if c.State == skep.ServiceConvergence_CONVERGED {
		return
	}
	tasks := notRunning(s, svc)
	failed := c.State == skep.ServiceConvergence_FAILED
	stalled := c.State == skep.ServiceConvergence_STALLED && c.Running+c.Completed < c.Desired
	noneRuns := !isJob && c.Running+c.Unknown == 0 && c.Completed < c.Desired
	isLate := func(t *api.Task) bool { return h.now.Sub(t.GetMeta().GetCreatedAt().AsTime()) > slowStart }

	severity := skep.Problem_WARNING
	var what string
	switch {
	case isJob && failed:
		what = "job %s has failed"
	case isJob && stalled:
		what = "job %s cannot start its tasks"
	case model.UpdatePaused(svc):
		what = "the update of service %s is paused"
	case failed:
		what = "service %s is failing"
	case noneRuns && (stalled || slices.ContainsFunc(tasks, isLate)):
		what = "service %s is down"
	case stalled:
		what = "service %s cannot start all its tasks"
	case noneRuns:
		severity, what = skep.Problem_NOTE, "service %s has no running task yet"
	default:
		return
	}

	why, next := strings.TrimSuffix(serviceVerdict(svc, c), "."), ""
	reason := c.Reason
	if len(tasks) > 0 {
		e := explainTask(h.now, s, tasks[0], reporter)
		reason, next = cmp.Or(reason, e.Verdict), e.Next
	}
	if reason != "" {
		why += "; " + reason
	}
	if model.UpdatePaused(svc) {
		next = pausedUpdateAdvice(svc)
	}
	h.problem(ofService("service-failing", svc.GetId()).because(absentNode(s, tasks)), severity,
		fmt.Sprintf(what, name), why, cmp.Or(next, fmt.Sprintf("see 'swarmctl service explain %s'", name)))
}

// checkStacks reports the stacks whose latest deployment failed and was rolled back, and returns their names.
func (h *healthCheck) checkStacks() (rolledBack []string) {
	for _, name := range revision.Stacks(h.snapshot) {
		revisions := revision.List(h.snapshot, name)
		if !revision.Newest(revisions).GetRollback() {
			continue
		}
		if undone := revision.Newest(revisions[:len(revisions)-1]); undone.GetOutcome() == skep.StackRevision_FAILED {
			rolledBack = append(rolledBack, name)
			h.problem(ofStack("deploy-rolled-back", name), skep.Problem_WARNING,
				fmt.Sprintf("the deployment of stack %s was rolled back", name),
				fmt.Sprintf("revision %d failed", undone.Number),
				fmt.Sprintf("see 'swarmctl stack history %s', fix the cause and deploy again", name))
		}
	}
	return rolledBack
}
