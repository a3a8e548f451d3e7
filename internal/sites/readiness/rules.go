package readiness

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/olderengine"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
)

// reading is what the nodes have said about a task.
type reading struct {
	// sockets is nil if its node did not list them, and silence is then how long it has failed to.
	sockets *skep.TaskSockets
	silence time.Duration
	// stalled is set if that request timed out: the node can check the task, but not now.
	stalled bool
	// answer is the latest one or nil, and unanswered is how long the nodes have since failed to send the request.
	answer     *verdict.Finding
	unanswered time.Duration
	activity
	// checkFailed is read only once the task is overdue.
	checkFailed bool
	// watched is for how long this leader has been reading the task.
	watched time.Duration
}

// bearsOn reports whether the reading says anything about what is awaited.
func (r reading) bearsOn(awaited state.Awaited) bool {
	if awaited == state.ForCheck || r.sockets == nil {
		return false
	}
	return awaited != state.ForAnswer || r.answer != nil && r.answer.Answer != nil
}

// firstWait returns the wait of a task that its engine has just reported running.
func (c candidate) firstWait(before state.Wait) state.Wait {
	if c.service == nil || !listsSockets(machineOf(c.s, c.task)) {
		return state.Wait{}
	}
	w := state.Wait{Since: model.StateChangedAt(c.task), Data: hasData(c.task) && !c.hasCheck()}
	w.AtWork = w.Data && before.AtWork
	switch {
	case c.knownToBindHostName():
		w.For = state.ForPort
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
	if c.predecessor() != nil && c.hasRequest() {
		return state.ForAnswer
	}
	return ""
}

// whileRunning returns what remains of the wait of a ready task. Postgres listens while it recovers, so work is measured
// until the deploy ends. Work that outlasts a failed deploy also holds back the next one.
func (c candidate) whileRunning(w state.Wait) state.Wait {
	// The deploy's last check continues the clock of a 503.
	ready := state.Wait{Late: w.Late, First503: w.First503, Paused503: w.Paused503}
	if !w.Data {
		return ready
	}
	last := c.lastDeploy()
	over := last.GetPhase() == skep.StackDeploy_ENDED && (!w.AtWork || last.Outcome == skep.StackDeploy_SUCCEEDED)
	if last == nil || over {
		return ready
	}
	ready.Since, ready.Data, ready.AtWork, ready.Busy = w.Since, true, w.AtWork, w.Busy
	return ready
}

// untilConfirmed is whileRunning for a task whose deadline is the end of its monitor period. The deadline stays, and
// with it the old task, until the node has shown after that time that the new one still runs.
func (c candidate) untilConfirmed(w state.Wait, r reading, now time.Time) state.Wait {
	ready := c.whileRunning(w)
	cannotTell := r.silence >= verdict.SilenceLimit && !r.stalled
	clockSetBack := now.Before(model.StateChangedAt(c.task))
	over := clockSetBack || verdict.Reached(w.Deadline, now)
	confirmed := over && (r.sockets != nil || cannotTell)
	if !confirmed && c.overlaps() {
		ready.Deadline = w.Deadline
	}
	return ready
}

// decide returns the wait of a task after a reading. If its For is empty, the task is ready.
func (c candidate) decide(r reading, now time.Time) state.Wait {
	w := c.withWork(waitOf(c.s, c.task), r)
	if c.failsTrial(r) {
		return state.Wait{For: w.For, Unhealthy: true, Failure: state.UnhealthyError}
	}
	if w.For == "" {
		return c.untilConfirmed(w, r, now)
	}
	if c.arrived(w, r, now) {
		if w.For == state.ForAnswer || c.afterListening() == "" {
			w.Late, w.Deadline = false, time.Time{}
			if w.For == state.ForAnswer && r.sockets != nil {
				w.Deadline = now.Add(model.UpdateRules(c.service).GetMonitor().AsDuration())
			}
			return c.untilConfirmed(w, r, now)
		}
		return state.Wait{For: state.ForAnswer, Since: now, Data: w.Data, AtWork: w.AtWork}
	}
	if r.bearsOn(w.For) {
		w.Failing, w.Seen = true, r.seen(w.For)
	}
	if c.drewWrongAddress(w, r) {
		w.Seen += ", where Traefik cannot reach it; " + verdict.SetHostName
	}
	if c.drawsAgain(w, r) {
		w.Refused, w.Failure = true, c.failure(w, r)
		return w
	}
	w = c.withDeadline(w, r, now)
	if w.Deadline.IsZero() || now.Before(w.Deadline) {
		w.Late, w.Failure = false, ""
		return w
	}
	if !c.limit(w.For).Written && r.watched < verdict.SilenceLimit {
		return w // a new leader has yet to measure the work
	}
	if c.mayAwaitFirstCheck(w, r) && now.Sub(w.Deadline) < verdict.FirstCheckLimit {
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
	if engine, _ := c.s.Nodes.Get(c.task.GetNodeId()); olderengine.MajorVersion(engine) >= olderengine.StartInterval {
		return false // it checks a starting task every few seconds
	}
	interval := c.task.GetSpec().GetContainer().GetHealthcheck().GetInterval().AsDuration()
	return w.For == state.ForCheck && !c.hasCheck() && interval == 0 && !r.checkFailed
}

// arrived reports whether the task has what it waits for. The first row that matches decides.
func (c candidate) arrived(w state.Wait, r reading, now time.Time) bool {
	switch {
	case w.For == state.ForCheck: // its engine reports that
		return false
	case state.SiteCheckOff(c.service.GetSpec()):
		return true
	case r.silence >= verdict.SilenceLimit:
		return c.passesUnchecked(w, r)
	case w.For == state.ForAnyPort:
		return len(r.sockets.GetListening()) > 0 || r.sockets.GetHealthy()
	case w.For == state.ForPort:
		return c.ports() == "" || c.listens(r) || c.restartsWithOnePort(r)
	case r.row().Good(), c.afterListening() == "":
		return true
	case r.unanswered >= verdict.SilenceLimit: // as on a node whose swarmd cannot enter containers
		return c.passesUnchecked(w, r)
	case r.answer == nil:
		return false
	case r.row() == verdict.Unchecked, r.row() == verdict.Maintenance: // the old task may only be failing because its database restarts
		return c.pendingChange() == ""
	case r.row() == verdict.NewMaintenance:
		timer := timerOf(w)
		return verdict.Reached(timer.Advance(now, verdict.LimitsOf(verdict.Facts{Row: r.row(), Held: true})).At, now)
	}
	return false
}

// passesUnchecked reports whether a task counts as ready although its node does not check it.
func (c candidate) passesUnchecked(w state.Wait, r reading) bool {
	if !c.engineReports() {
		return false
	}
	othersServe := c.anySibling(isReady) || c.predecessor() != nil
	newVersion := model.Updating(c.service) || model.UpdatePaused(c.service) || c.deploy() != nil
	onlyRestarts := !othersServe && !newVersion
	if !w.Failing {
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
