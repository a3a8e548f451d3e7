package deploy

import (
	"time"

	"skep/api/skep"
)

// stallGrace is how long a run that has a failed service waits for stalled ones. A task can be pending for a moment
// until another has released its resources.
const stallGrace = 2 * time.Second

// standing is how far a run has come in the phase WRITING.
type standing uint8

const (
	underWay     standing = iota
	servicesDone          // only the sites and the pruning remain

	// Of a deploy.
	detached        // everything is written, and the caller does not wait for the result
	blockedByOthers // its changes work, but a service that it did not change does not converge
	hasFailed       // a service has failed, and waiting for the others is pointless
	outOfTime

	// Of a run that writes all services, once it has done that.
	writtenButFailed // a service has failed, and nothing is left to try
	writtenButLate
)

// judge ends the writing once there is no reason to wait.
func (r *Run) judge(o Observation) {
	timedOut := result{outcome: skep.StackDeploy_TIMED_OUT}
	switch r.standing() {
	case underWay:
		r.checkSites(r.earlyCheckMode(), o)
	case servicesDone:
		r.finishWriting(o)
	case detached:
		r.becomePruning()
	case writtenButFailed:
		r.stopWaiting(o)
	case blockedByOthers:
		r.giveUpOnUnchanged()
		r.finishWriting(o)
	case hasFailed:
		r.conclude()
	case outOfTime:
		if r.allDone() {
			r.checkMode = checkDue // so that the result says what the sites answer
		}
		r.stop(timeoutExpired, timedOut)
	case writtenButLate:
		r.noteOutcome(timeoutExpired, timedOut)
		r.stopWaiting(o)
	}
}

// stopWaiting ends the writing of a run that has not reached its goal. The check of the sites may yet revert spared services.
func (r *Run) stopWaiting(o Observation) {
	if r.lastResortIsDue() {
		r.finishWriting(o)
	} else {
		r.becomePruning()
	}
}

// finishWriting goes on to pruning once the sites are checked. That check has its own time limit.
func (r *Run) finishWriting(o Observation) {
	if r.needsCheck() {
		r.checkSites(checkDue, o)
	}
	stoppedBySite := Decided(r.record) || r.undoWaitsForWork()
	if r.needsCheck() || stoppedBySite {
		return
	}
	if !r.keepWatching() && r.confirm(o.Confirmation) {
		r.becomePruning()
	}
}

func (r *Run) standing() standing {
	if r.writesAll() {
		return r.standingOfFullWrite()
	}
	return r.standingOfDeploy()
}

// standingOfDeploy is an ordered table: the first row that matches decides.
func (r *Run) standingOfDeploy() standing {
	atomic := r.record.Options.GetAtomic()
	expired := r.attempted && r.expired()
	startsDeferred := r.record.Unattended != nil && !r.record.Unattended.Held // a task with data is stalled as it starts
	worthWaiting := !expired && (!r.stuck() || startsDeferred)
	changeHasFailed := r.any(func(s *service) bool { return s.Changed && s.state() == stateFailed })
	changeUnfinished := r.any(func(s *service) bool { return s.Changed && s.state().unfinished() })
	switch {
	case r.record.Options.GetDetach() && len(Unwritten(r.record)) == 0:
		return detached
	case expired && r.siteAwaitsWork():
		return outOfTime
	case r.allDone() && changeHasFailed:
		return hasFailed
	case r.allDone():
		return servicesDone
	case worthWaiting:
		return underWay
	case changeHasFailed:
		return hasFailed
	case atomic && !changeUnfinished:
		return blockedByOthers
	case !atomic && r.hasOutcome():
		return hasFailed
	case expired:
		return outOfTime
	}
	return underWay
}

// standingOfFullWrite is the same table for an undo, a stop, a start or a restart.
func (r *Run) standingOfFullWrite() standing {
	switch {
	case r.anyIn(serviceState.unwritten):
		return underWay
	case r.expired() && r.anySiteAwaitsStart():
		return writtenButLate
	case r.allDone() && !r.hasOutcome():
		return servicesDone
	case r.allDone():
		return writtenButFailed
	case r.hasOutcome() && r.stuck():
		return writtenButFailed
	case r.expired():
		return writtenButLate
	}
	return underWay
}

// timeStall measures for how long no service has been able to make progress.
func (r *Run) timeStall() {
	switch {
	case r.anyIn(serviceState.progresses), r.any(r.mayWrite):
		r.stalledSince = time.Time{}
	case r.stalledSince.IsZero():
		r.stalledSince = r.now
	}
}

// stuck reports whether that has lasted for stallGrace.
func (r *Run) stuck() bool {
	return !r.stalledSince.IsZero() && r.now.Sub(r.stalledSince) >= stallGrace
}
