package readiness

import (
	"cmp"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/support"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/model"
)

const (
	// errorLimit is how long a new task may answer with errors. A pause leaves any other limit at least this time too.
	errorLimit = 30 * time.Second
	// maintenanceLimit is how long a new 503 counts as starting. After that, it may be a maintenance page.
	maintenanceLimit = time.Minute
	// maxSilence is how long a task waits for a node that does not reply. It covers a change of the leader.
	maxSilence = 15 * time.Second
	// maxImageInterval is how much longer a task waits for the first result of a health check with an unknown interval.
	maxImageInterval = time.Hour

	// Docker's defaults for a health check.
	defaultInterval, defaultRetries = 30 * time.Second, 3
	maxRetryTime                    = 365 * 24 * time.Hour
)

// reading is what the nodes have said about a task.
type reading struct {
	// sockets is nil if its node did not list them, and silence is then how long it has failed to.
	sockets *skep.TaskSockets
	silence time.Duration
	// stalled is set if that request timed out: the node can check the task, but not now.
	stalled bool
	// answer is the latest one, and unanswered is how long the nodes have since failed to send the request.
	answer     answer
	unanswered time.Duration
	// busy is set if the task, or another service of its stack that has data, is busy. If it is not set, the task is
	// known to be idle only if measured is.
	busy, measured bool
	// checkFailed is read only once the task is overdue.
	checkFailed bool
	// watched is for how long this leader has been reading the task.
	watched time.Duration
}

// firstWait returns the wait of a task that its engine has just reported running.
func (c candidate) firstWait(before state.Wait) state.Wait {
	if c.service == nil || !listsSockets(machineOf(c.s, c.task)) {
		return state.Wait{}
	}
	w := state.Wait{Since: model.StateChangedAt(c.task), Data: hasData(c.task) && !c.hasCheck()}
	w.AtWork = w.Data && before.AtWork
	switch {
	case c.hasCheck():
		w.For = c.afterListening()
	case state.Listens(c.task) && c.ports() != "":
		w.For = state.ForPort
	case c.listenedBeforeDeploy():
		w.For = state.ForAnyPort
	default:
		w.For = c.afterListening()
	}
	if w.For == "" {
		return c.whileRunning(w)
	}
	return w
}

// afterListening returns what a task that listens or is healthy still has to wait for.
func (c candidate) afterListening() state.Awaited {
	if c.predecessor() != nil && len(c.requests(c.task)) > 0 {
		return state.ForAnswer
	}
	return ""
}

// whileRunning returns what remains of the wait of a ready task. Postgres listens while it recovers, so work is measured
// until the deploy ends. Work that outlasts a failed deploy also holds back the next one.
func (c candidate) whileRunning(w state.Wait) state.Wait {
	if !w.Data {
		return state.Wait{Late: w.Late}
	}
	last := c.lastDeploy()
	over := last.GetPhase() == skep.StackDeploy_ENDED && (!w.AtWork || last.Outcome == skep.StackDeploy_SUCCEEDED)
	if last == nil || over {
		return state.Wait{Late: w.Late}
	}
	return state.Wait{Late: w.Late, Since: w.Since, Data: true, AtWork: w.AtWork}
}

// decide returns the wait of a task after a reading. If its For is empty, the task is ready.
func (c candidate) decide(r reading, now time.Time) state.Wait {
	w := withWork(waitOf(c.s, c.task), r)
	if w.For == "" {
		return c.whileRunning(w)
	}
	if c.arrived(w, r, now) {
		if w.For == state.ForAnswer || c.afterListening() == "" {
			w.Late = false
			return c.whileRunning(w)
		}
		return state.Wait{For: state.ForAnswer, Since: now, Data: w.Data, AtWork: w.AtWork}
	}
	w.Seen = cmp.Or(r.seen(w.For), w.Seen)
	w = c.withDeadline(w, r, now)
	if w.Deadline.IsZero() || now.Before(w.Deadline) {
		w.Late, w.Failure = false, ""
		return w
	}
	if _, written := c.limit(w.For); !written && r.watched < maxSilence {
		return w // a new leader has yet to measure the work
	}
	if c.mayAwaitFirstCheck(w, r) && now.Sub(w.Deadline) < maxImageInterval {
		return w
	}
	switch w.For {
	case state.ForAnyPort: // the new version may have no reason to listen
		w.Late = true
		return c.whileRunning(w)
	case state.ForPort:
		w.Late = true
	default:
		w.Refused = true
	}
	w.Failure = c.failure(w, r)
	return w
}

// mayAwaitFirstCheck reports whether the health check may not have run yet, as with a long interval in the image.
func (c candidate) mayAwaitFirstCheck(w state.Wait, r reading) bool {
	if w.For == state.ForCheck && c.engineWaitsTooLong() {
		return !r.checkFailed // a short limit can pass before the container has started
	}
	if engine, _ := c.s.Nodes.Get(c.task.GetNodeId()); support.Major(engine) >= support.StartInterval {
		return false // it checks a starting task every few seconds
	}
	interval := c.task.GetSpec().GetContainer().GetHealthcheck().GetInterval().AsDuration()
	return w.For == state.ForCheck && !c.hasCheck() && interval == 0 && !r.checkFailed
}

// withWork decides whether the task is at work on data.
func withWork(w state.Wait, r reading) state.Wait {
	if r.sockets.GetHealthy() || r.answer.kind == answerGood {
		w.Data = false
	}
	mayStillWork := w.AtWork && !r.measured
	w.AtWork = w.Data && (r.busy || mayStillWork)
	return w
}

// arrived reports whether the task has what it waits for. The first row that matches decides.
func (c candidate) arrived(w state.Wait, r reading, now time.Time) bool {
	switch {
	case w.For == state.ForCheck: // its engine reports that
		return false
	case state.SiteCheckOff(c.service.GetSpec()):
		return true
	case r.silence >= maxSilence:
		return c.passesUnchecked(w, r)
	case w.For == state.ForAnyPort:
		return len(r.sockets.GetListening()) > 0 || r.sockets.GetHealthy()
	case w.For == state.ForPort:
		return c.ports() == "" || c.listens(r) || c.restartsWithOnePort(r)
	case r.answer.kind == answerGood, c.afterListening() == "":
		return true
	case r.unanswered >= maxSilence: // as on a node whose swarmd cannot enter containers
		return c.passesUnchecked(w, r)
	case r.answer.kind == answerIncomparable: // the old task may only be failing because its database restarts
		return c.pendingChange() == ""
	case r.answer.kind == answerUnavailable:
		return !w.First503.IsZero() && now.Sub(w.First503).Abs() >= maintenanceLimit
	}
	return false
}

// passesUnchecked reports whether a task counts as ready although its node does not check it.
func (c candidate) passesUnchecked(w state.Wait, r reading) bool {
	if !c.engineReports() {
		return false
	}
	othersServe := c.anySibling(runs) || c.predecessor() != nil
	newVersion := model.Updating(c.service) || model.UpdatePaused(c.service) || c.deploy() != nil
	onlyRestarts := !othersServe && !newVersion
	if w.Seen == "" {
		return onlyRestarts || !r.stalled
	}
	// Without its swarmd, a site that restarts after a crash would otherwise never get its route back.
	return onlyRestarts && !r.stalled
}

func (c candidate) listens(r reading) bool {
	return c.isServer && c.server.CanAnswer(c.task, r.sockets, site.Proxies(c.s))
}

// restartsWithOnePort keeps one closed port from taking down the others after a crash or a reboot.
func (c candidate) restartsWithOnePort(r reading) bool {
	ofUpdate := model.Updating(c.service) || state.WaitOf(c.task).Late && model.UpdatePaused(c.service)
	return !ofUpdate && c.runningInSlot() == nil && c.server.CanAnswerSome(c.task, r.sockets, site.Proxies(c.s))
}

func (c candidate) engineReports() bool {
	engine, _ := c.s.Nodes.Get(c.task.GetNodeId())
	return engine.GetStatus().GetState() == api.NodeStatus_READY
}

// engineWaitsTooLong reports whether the user has written a start period, after which the engine counts raised retries.
func (c candidate) engineWaitsTooLong() bool {
	period := c.task.GetSpec().GetContainer().GetHealthcheck().GetStartPeriod().AsDuration()
	return state.CheckRetries(c.task) > 0 && period > 0 && !state.LeaderTimesCheck(c.task)
}

// limit returns how long the task may wait, and whether the user has written that. It is 0 if the engine enforces it.
func (c candidate) limit(awaited state.Awaited) (limit time.Duration, written bool) {
	check := c.task.GetSpec().GetContainer().GetHealthcheck()
	label, period := state.UpdateDeadline(c.service.GetSpec()), check.GetStartPeriod().AsDuration()
	switch {
	case awaited == state.ForCheck && !state.LeaderTimesCheck(c.task) && !c.engineWaitsTooLong():
		return 0, true
	case awaited == state.ForCheck: // like an engine, the leader counts the retries after the start period
		retries := max(cmp.Or(check.GetRetries(), defaultRetries), 1)
		interval := min(cmp.Or(check.GetInterval().AsDuration(), defaultInterval), maxRetryTime/time.Duration(retries))
		return max(label, period+time.Duration(retries)*interval), c.engineWaitsTooLong()
	case label > 0:
		return label, true
	case c.hasCheck(), period == 0, period == state.DefaultStartPeriod:
		return state.DefaultStartPeriod, false
	}
	return period, true
}

// withDeadline runs the clocks of a wait. All limits pause while the node is silent, and default ones during work on data.
func (c candidate) withDeadline(w state.Wait, r reading, now time.Time) state.Wait {
	resumedAt := c.service.GetUpdateStatus().GetStartedAt().AsTime()
	resumed := w.Late && model.Updating(c.service) && resumedAt.After(w.Deadline) && !resumedAt.After(now)
	if clockSetBack := w.Since.After(now); resumed || clockSetBack {
		w.Since, w.Late = now, false
	}
	silent := r.stalled || !c.engineReports()
	paused := w.AtWork || c.serviceAtWork() != "" || r.sockets.GetPaused() || silent
	limit, written := c.limit(w.For)
	w.Deadline = time.Time{}
	switch {
	case limit == 0:
	case silent && !w.Late, paused && !written && !w.Late:
		w.PausedAt = cmp.Or(w.PausedAt, now)
	case !w.PausedAt.IsZero():
		w.Since = now.Add(-min(w.PausedAt.Sub(w.Since), max(limit-errorLimit, 0)))
		w.PausedAt = time.Time{}
		fallthrough
	default:
		w.Deadline = w.Since.Add(limit)
	}
	if w.For != state.ForAnswer || r.answer.kind == answerNone || r.unanswered >= maxSilence {
		return w
	}
	if !written || r.answer.kind != answerError {
		w.Deadline = time.Time{} // any other answer has its own limit
	}
	switch {
	case r.answer.kind == answerUnavailable:
		w.First503 = cmp.Or(w.First503, now)
	case r.answer.kind != answerError:
	case paused, c.pendingChange() != "", w.FirstError.After(now):
		w.FirstError = time.Time{}
	default:
		w.FirstError = cmp.Or(w.FirstError, now)
		end := w.FirstError.Add(errorLimit)
		w.Deadline = slices.MinFunc([]time.Time{end, cmp.Or(w.Deadline, end)}, time.Time.Compare)
	}
	return w
}
