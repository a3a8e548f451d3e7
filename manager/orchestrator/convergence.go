package orchestrator

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// Nodes is a read-only set of nodes, such as the table of a store snapshot.
type Nodes interface {
	Get(id string) (*api.Node, bool)
	All() iter.Seq[*api.Node]
}

// Convergence returns [ConvergenceAt] for the current time.
func Convergence(svc *api.Service, tasks iter.Seq[*api.Task], nodes Nodes) *skep.ServiceConvergence {
	return ConvergenceAt(time.Now(), svc, tasks, nodes)
}

// ConvergenceAt computes the status of a service from its tasks. It is the source of every status
// that users see, and it applies the orchestrator's own rules for outdated tasks, restarts and
// eligible nodes. The result depends on now only while its Restarts or Restarting is not 0.
func ConvergenceAt(now time.Time, svc *api.Service, tasks iter.Seq[*api.Task], nodes Nodes) *skep.ServiceConvergence {
	c := convergence{
		ServiceConvergence: &skep.ServiceConvergence{Update: svc.GetUpdateStatus()},
		now:                now,
		svc:                svc, nodes: nodes, job: model.Job(svc.GetSpec()), specs: newSpecCache(svc.GetSpec()),
	}
	var members []*api.Task
	for t := range tasks {
		if state.Withdrawn(t) && !lost(c.nodeOf(t)) {
			c.Withdrawn, c.withdrawn = c.Withdrawn+1, cmp.Or(c.withdrawn, t)
		}
		c.noteStopping(t)
		if countsFor(svc, t) {
			members = append(members, t)
		}
	}
	if state.StackStopped(svc.GetSpec()) {
		return c.stoppedStatus(members)
	}
	if model.IsGlobal(svc.GetSpec()) {
		c.countNodes(members)
	} else {
		c.countReplicas(members)
	}
	c.conclude()
	if state.Scheduled(svc.GetSpec()) { // it is deployed as soon as it is stored, whatever its runs do
		c.State = skep.ServiceConvergence_CONVERGED
	}
	return c.ServiceConvergence
}

// countsFor reports whether t counts for the status of svc: it occupies its slot and, in a job, is of the current run.
func countsFor(svc *api.Service, t *api.Task) bool {
	return occupies(t) && t.GetJobIteration().GetIndex() == iterationOf(svc)
}

// convergence accumulates the status of one service, slot by slot.
type convergence struct {
	*skep.ServiceConvergence
	now   time.Time
	svc   *api.Service
	nodes Nodes
	job   bool
	specs specCache

	unproven bool      // a slot runs again after an exit, but its task has not lasted yet
	excess   bool      // an outdated task or a surplus slot has yet to be stopped
	blocked  *api.Task // the first task that is waiting for something unavailable
	rejected *api.Task // the first task that its node rejected
	problem  *api.Task // the newest task that shows why a slot is not running
	failed   *api.Task // the first task that makes the service fail
	failure  string    // why it does
	leaving  *api.Task // the first running task that a drain or rebalance has yet to move
	silent   *api.Task // the first running task that is unconfirmed
	awaited  *api.Task // the first task that has started, but is not ready yet
	starting bool      // a wanted task is not running yet

	withdrawn *api.Task // the first task that waits out its stop delay
	stopping  *api.Task // the first task that has yet to end on a node that is not down
}

// noteStopping counts t if it must stop and may still run. A node that is down cannot report the end, so
// nothing waits for it.
func (c *convergence) noteStopping(t *api.Task) {
	if wanted(t) || !onNode(t) {
		return
	}
	n := c.nodeOf(t)
	if !lost(n) {
		c.Stopping, c.stopping = c.Stopping+1, cmp.Or(c.stopping, t)
	}
	if down(n) || silent(n) {
		c.UnreachedNode = cmp.Or(c.UnreachedNode, state.NodeName(n))
	}
}

func (c *convergence) countReplicas(tasks []*api.Task) {
	c.Desired = cmp.Or(c.svc.GetSpec().GetReplicated().GetReplicas(), c.svc.GetSpec().GetReplicatedJob().GetTotalCompletions())
	slices.SortFunc(tasks, func(a, b *api.Task) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) })
	var slots uint64
	for ; len(tasks) > 0; slots++ {
		n := 1
		for n < len(tasks) && tasks[n].GetSlot() == tasks[0].GetSlot() {
			n++
		}
		c.countSlot(tasks[:n])
		tasks = tasks[n:]
	}
	if slots > c.Desired && !c.job {
		c.excess = true
		c.failed, c.rejected = nil, nil // the pending scale-down may remove the cause
	}
}

func (c *convergence) countNodes(tasks []*api.Task) {
	byNode := map[string][]*api.Task{}
	for _, t := range tasks {
		byNode[t.GetNodeId()] = append(byNode[t.GetNodeId()], t)
	}
	skipped := map[string]int{}
	for n := range c.nodes.All() {
		tasks := byNode[n.GetId()]
		occupied := slices.ContainsFunc(tasks, wanted)
		switch suits := eligible(c.svc, n, occupied); {
		case suits && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE,
			c.job && (didWork(c.svc, tasks) || slices.ContainsFunc(tasks, c.serving)):
			c.Desired++
			c.countSlot(tasks)
		case suits && slices.ContainsFunc(tasks, c.unconfirmed):
			c.Desired++
			c.countSlot(tasks)
		case suits && slices.ContainsFunc(tasks, c.serving):
			// A paused node keeps its task, and updates skip it.
			c.Desired, c.Running, c.UpToDate = c.Desired+1, c.Running+1, c.UpToDate+1
		default:
			excluded := !c.job && !lost(n) && !belongsOn(c.svc, n, occupied)
			c.excess = c.excess || excluded && slices.ContainsFunc(tasks, c.serving)
			skipped[skipReason(c.svc.GetSpec().GetTask(), n)]++
		}
	}
	if c.Desired == 0 {
		c.Reason = c.noEligibleNode(skipped)
	}
}

func (c *convergence) nodeOf(t *api.Task) *api.Node {
	n, _ := c.nodes.Get(t.GetNodeId())
	return n
}

func (c *convergence) serving(t *api.Task) bool { return inService(t, c.nodeOf(t)) }

// unconfirmed reports whether t counts as serving only because of a report from before its node went silent or
// its engine began to hang.
func (c *convergence) unconfirmed(t *api.Task) bool {
	n := c.nodeOf(t)
	return c.serving(t) && (silent(n) || pair.MachineOf(c.nodes.Get, n).EngineHangs())
}

func (c *convergence) outdated(t *api.Task) bool {
	return !c.job && c.specs.outdated(c.svc, t, c.nodes)
}

func (c *convergence) countSlot(tasks []*api.Task) {
	if c.job && didWork(c.svc, tasks) {
		c.Completed++
		return
	}
	slices.SortFunc(tasks, model.ByCreation)
	running, upToDate, starting := false, false, false
	updateFailed := model.UpdatePaused(c.svc) || FailedInEverySlot(c.Update)
	var unknown *api.Task
	for _, t := range tasks {
		if c.unconfirmed(t) {
			unknown = t
			continue
		}
		running = running || c.serving(t)
		if updateFailed && endingOf(c.svc, t).attempt && !c.outdated(t) {
			c.noteProblem(t) // it explains the failure even if the slot runs again
		}
		switch {
		case !wanted(t):
		case c.outdated(t):
			c.excess = true
		case t.GetStatus().GetState() == api.TaskState_STARTING:
			starting = true
			c.noteAwaited(t)
		case c.serving(t):
			upToDate = true
			c.noteRestarted(t, tasks)
			proven := followsRegularExits(t) // so nobody has to wait for it to stay up
			if at := t.GetStatus().GetAppliedAt(); !proven && at.AsTime().After(c.RunningSince.AsTime()) {
				c.RunningSince = at
			}
		}
	}
	if running {
		c.Running++
	}
	if unknown != nil && !upToDate {
		c.silent = cmp.Or(c.silent, unknown)
		c.Unknown += uint64(boolToInt(!running))
		return
	}
	leaves := c.noteMove(readSlot(c.nodes, tasks))
	switch {
	case upToDate:
		c.UpToDate++
	case len(tasks) == 0, leaves:
	case !running && c.restartsRoutinely(tasks):
		c.Restarting++
	default:
		c.Starting += uint64(boolToInt(starting))
		c.diagnose(tasks, running)
	}
}

// diagnose finds out why a slot does not run the current spec. oldRuns is set if an outdated task
// still serves it.
func (c *convergence) diagnose(tasks []*api.Task, oldRuns bool) {
	last, earlier := tasks[len(tasks)-1], tasks[:len(tasks)-1]
	if i := slices.IndexFunc(earlier, model.Disconnected); i >= 0 && !wanted(last) {
		last, earlier = earlier[i], earlier[:i] // the later tasks were abandoned replacements
	}
	if attempt := refusedAttempt(c.svc, last, tasks); attempt != nil && c.outdated(last) && !model.Disconnected(last) {
		c.noteProblem(attempt)
		if oldRuns {
			c.fail(attempt, "the previous version keeps running")
		} else {
			c.fail(attempt, "the previous version is being started again")
		}
		return
	}
	keptPastUpdate := model.Disconnected(last) && !model.Updating(c.svc)
	if c.outdated(last) && !keptPastUpdate {
		return // an update will replace it
	}
	crashes := crashSeriesOf(c.svc, tasks)
	exit := crashes.latest
	if refusedForAnswer(exit) && state.KeptStarting(last) {
		exit = nil // the next attempt says what it answers now
	}
	if !c.job && wanted(last) {
		c.Restarts += uint64(crashes.count)
	}
	switch {
	case oldRuns && c.Update.GetCompletedAt() != nil: // the replacement failed or missed its deadline
		c.fail(last, "the previous version keeps running")
	case wanted(last) && last.GetStatus().GetState() <= api.TaskState_ASSIGNED && last.GetStatus().GetErr() != "":
		c.blocked = cmp.Or(c.blocked, last)
	case model.Disconnected(last), wanted(last) && state.BlockedOnHost(last), claims.AwaitsDisk(last):
		c.blocked = cmp.Or(c.blocked, last)
	case c.job && completed(last) && wanted(last): // it was interrupted, and runs again
	case oldRuns: // the update decides whether to try again
	case givenUp(c.svc, last, earlier):
		c.GivenUp++
		c.fail(last, "it will not be restarted")
	case completed(last) && (exit == last || !model.IsGlobal(c.svc.GetSpec())) && !shouldReplace(c.svc, last, earlier):
		// This includes an evicted replica that finished anyway. An evicted global task is recreated.
		c.Completed++
		return
	case c.job: // the restart policy limits a job's attempts
	case alive(last) && state.WaitOf(last).Late:
		c.fail(last, "it keeps running")
	case refusedForAnswer(exit):
		c.fail(exit, "it is started again")
	case crashes.isLoop():
		c.fail(cmp.Or(exit, last), crashes.String())
	case endingOf(c.svc, exit).kind == endRejected:
		c.rejected = cmp.Or(c.rejected, exit)
	}
	c.noteProblem(exit)
	c.noteProblem(last)
}

func (c *convergence) noteAwaited(t *api.Task) {
	if c.awaited == nil && state.KeptStarting(t) {
		c.awaited = t
	}
}

func (c *convergence) noteProblem(t *api.Task) {
	if c.taskError(t) != "" {
		c.problem = newer(c.problem, t)
	}
}

func (c *convergence) fail(t *api.Task, why string) {
	if c.failed == nil {
		c.failed, c.failure = t, why
	}
}

func (c *convergence) conclude() {
	if c.rejected != nil && c.UpToDate+c.Restarting+c.Completed == 0 {
		c.fail(c.rejected, "the node rejected it")
	}
	done := c.Completed >= c.Desired
	if !c.job {
		done = !c.excess && c.leaving == nil && c.withdrawn == nil && c.UpToDate+c.Restarting+c.Completed == c.Desired
	}
	// While an update runs, its own rules decide about success and failure.
	updating := model.Updating(c.svc)
	settled := done && !updating && !c.unproven
	switch {
	case model.UpdatePaused(c.svc) && refusedForAnswer(c.problem):
		c.State, c.Reason = skep.ServiceConvergence_FAILED, c.describe(c.problem) // it ends with the next step
		c.FailedTaskId = taskWithLogs(c.problem)
	case model.UpdatePaused(c.svc):
		// Without the image: a deploy takes a reason that names one for a failure to pull it.
		c.State, c.Reason = skep.ServiceConvergence_FAILED, state.PlainUpdateMessage(c.Update.GetMessage(), nil)
		if c.problem != nil {
			c.Reason += " (" + c.describe(c.problem) + ")"
			c.FailedTaskId = taskWithLogs(c.problem)
		}
	case done && FailedInEverySlot(c.Update) && c.Running > 0 && c.failed == nil:
		c.State, c.Reason = skep.ServiceConvergence_FAILED, c.Update.GetMessage()+", and none has lasted since"
		c.FailedTaskId = taskWithLogs(c.problem)
	case settled && c.stopping != nil:
		c.State, c.Reason = skep.ServiceConvergence_PROGRESSING, slotName(c.svc, c.stopping)+": it is stopping"
		if n := c.nodeOf(c.stopping); silent(n) {
			c.Reason += ", but node " + state.NodeName(n) + " is disconnected"
		}
	case settled:
		c.State = skep.ServiceConvergence_CONVERGED
	case c.failed != nil && !updating:
		c.State, c.Reason = skep.ServiceConvergence_FAILED, c.describe(c.failed)+"; "+c.failure
		c.FailedTaskId = taskWithLogs(c.failed)
	case c.silent != nil:
		c.State = skep.ServiceConvergence_UNKNOWN
		c.Reason = slotName(c.svc, c.silent) + ": " + whyUnconfirmed(c.nodeOf(c.silent))
	case c.blocked != nil:
		c.State, c.Reason = skep.ServiceConvergence_STALLED, c.describe(c.blocked)
	case c.problem != nil:
		c.State, c.Reason = skep.ServiceConvergence_PROGRESSING, c.describe(c.problem)
	case c.awaited != nil:
		c.State = skep.ServiceConvergence_PROGRESSING
		c.Reason = slotName(c.svc, c.awaited) + ": " + c.awaited.GetStatus().GetMessage()
	case c.leaving != nil:
		c.concludeMove()
	case c.withdrawn != nil:
		c.State = skep.ServiceConvergence_PROGRESSING
		c.Reason = slotName(c.svc, c.withdrawn) + ": " + waitsForProxies(c.svc)
	default:
		c.State = skep.ServiceConvergence_PROGRESSING
	}
}
