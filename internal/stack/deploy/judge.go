package deploy

import (
	"slices"
	"time"

	"skep/api/skep"
)

// standing is how far a deploy that is writing has come.
type standing int

const (
	underWay       standing = iota
	detached                // everything is written, and the client does not wait for the result
	changesWork             // only the sites and the pruning remain
	othersHoldItUp          // its changes work, but a service that it did not change does not converge
	hasFailed               // a service has failed, and waiting for the others is pointless
	outOfTime
)

// judge ends the writing of a deploy once there is no reason to wait.
func (r *Run) judge(now time.Time) {
	switch r.standing(now) {
	case underWay:
	case detached:
		r.enter(skep.StackDeploy_PRUNING)
	case changesWork:
		r.finishWriting()
	case othersHoldItUp:
		r.giveUpOnUnchanged()
		r.finishWriting()
	case hasFailed:
		r.conclude()
	case outOfTime:
		r.awaitsSites = !r.any(func(s *service) bool { return !s.done() }) // so that the result says what the sites answer
		r.Stop(skep.StackDeploy_TIMED_OUT, "")
	}
}

// standing is an ordered table: the first row that matches decides.
func (r *Run) standing(now time.Time) standing {
	atomic, expired := r.record.Options.GetAtomic(), r.attempted && r.expired(now)
	finished := !r.any(func(s *service) bool { return !s.done() })
	changeFailed := r.any(func(s *service) bool { return s.Changed && s.Failed })
	changePending := r.any(func(s *service) bool { return s.Changed && !s.done() })
	siteAwaitsWork := slices.ContainsFunc(r.checks, func(c *siteCheck) bool { return c.fails() && r.consequenceOf(c) != notUpYet && !c.final }) && len(r.atWork()) > 0
	worthWaiting := !expired && !r.stuck(now)
	switch {
	case r.record.Options.GetDetach() && len(Unwritten(r.record)) == 0:
		return detached
	case expired && siteAwaitsWork:
		return outOfTime
	case finished && changeFailed:
		return hasFailed
	case finished:
		return changesWork
	case worthWaiting:
		return underWay
	case changeFailed:
		return hasFailed
	case atomic && !changePending:
		return othersHoldItUp
	case !atomic && r.record.Outcome != skep.StackDeploy_PENDING:
		return hasFailed
	case expired:
		return outOfTime
	}
	return underWay
}
