package deploy

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

// An old task may take long to stop, for example a worker that finishes its job. The default timeout pauses meanwhile
// (timeout.go). So that a broken site does not have to wait as well, the run requests its sites during such a stop.

// The times for which a site that passes during a slow stop is left alone.
const (
	restAfterPass = 15 * time.Second
	// restAfterDenial is as long as that of health's checks, because tools such as fail2ban count denied requests.
	restAfterDenial = 30 * time.Minute
)

// Stopping describes the old tasks of a service that have yet to stop.
type Stopping struct {
	// Grace is the grace period that the spec of such a task declares, while the task is using it. Otherwise it is 0.
	Grace time.Duration
	// LeavesNetworkOf names the owner, if the service is a guest that was removed.
	LeavesNetworkOf string
}

// awaitedGrace returns the grace period of an old task that keeps s unfinished, or 0.
func (r *Run) awaitedGrace(s *service) (grace time.Duration) {
	switch s.state() {
	case stateStopping, stateLingering, stateConverging:
		grace = r.stopping[s.Name].Grace
	case stateBlocked:
		grace = r.stopping[s.obstacle.predecessor].Grace
	case stateAwaitsGuest:
		for _, g := range s.guests {
			grace = max(grace, r.stopping[g.name].Grace)
		}
	default:
	}
	return grace
}

func (r *Run) awaitsSlowStop() bool {
	return r.any(func(s *service) bool { return r.awaitedGrace(s) > 0 })
}

// verdictWaitsForService reports whether a site may be failing only because the run has not finished.
func (r *Run) verdictWaitsForService(st *skep.AwaitedSite) bool {
	if r.formerServiceMayAnswer(st) && !r.isUndo() {
		return true // a deploy prunes that service only once its changes work
	}
	if s := r.onProbationFor(st); s != nil {
		return !s.Resumed
	}
	needed := r.order.WithDependencies([]string{responsibleFor(st)})
	return r.any(func(s *service) bool { return r.worthWaitingFor(s, needed) })
}

// worthWaitingFor reports whether it is worth waiting for s on behalf of a site or a guest. needed holds that service, and all
// that it depends on. The first row that matches decides.
func (r *Run) worthWaitingFor(s *service, needed []string) bool {
	switch {
	case !s.state().unfinished():
		return false
	case slices.Contains(needed, s.Name):
		return true
	case s.state() == stateStopping: // many files lack depends_on, so whatever has listened may be a database
		return !slices.Contains(r.record.Portless, s.Name)
	case s.state() == stateBlocked && r.awaitedGrace(s) > 0:
		return !slices.Contains(r.record.Portless, s.obstacle.predecessor)
	}
	return !r.onlyWaitsForAnother(s) // that one counts in its place
}

func (r *Run) onlyWaitsForAnother(s *service) bool {
	if s.state() == statePending {
		return r.awaitedDependency(s) != nil
	}
	owner := r.byName[s.ownerName()]
	return owner != nil && owner.state() == stateStopping
}

// updateVerdictWaits decides for each site whether it can fail during a slow stop.
func (r *Run) updateVerdictWaits() {
	for _, c := range r.checks {
		waits := r.verdictWaitsForService(c.AwaitedSite)
		if waits != c.verdictWaits || r.previousMode != checkDuringStop {
			c.restsUntil = time.Time{} // another version may answer now
		}
		c.verdictWaits = waits
	}
}

// rest spaces out the requests to a site that passes during a slow stop. Its limits begin again, because short failures
// that are minutes apart must not add up.
func (c *siteCheck) rest(now time.Time) {
	c.timer = verdict.Timer{}
	if verdict.Denied(c.latest.Answer) {
		c.restsUntil = now.Add(restAfterDenial)
	} else {
		c.restsUntil = now.Add(restAfterPass)
	}
}

// workingSiteFails reports whether a site that worked when the run began is known to be broken or down.
func (r *Run) workingSiteFails() bool {
	for _, st := range r.record.Sites {
		if historyOf(st) == brokenAtStart {
			continue
		}
		if _, fails := r.record.FailingSites[siteKey(st)]; fails || r.record.SitesChecked {
			return true // the end of the check leaves only the sites that have not passed
		}
		if s := r.byName[responsibleFor(st)]; s != nil && s.servesNobody() {
			return true // a request would prove nothing, because it could still reach the old task
		}
	}
	return false
}

// servesNobody reports whether s has to run, and has no task to which a proxy sends visitors.
func (s *service) servesNobody() bool {
	return s.status.GetDesired() > 0 && s.status.Running+s.status.Withdrawn+s.status.Unknown == 0
}
