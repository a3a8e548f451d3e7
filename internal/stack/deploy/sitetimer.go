package deploy

import (
	"time"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

// follow takes a sighting, and returns when the verdict on the site is final.
func (r *Run) follow(c *siteCheck, seen verdict.Sighting) verdict.Deadline {
	r.recallFailure(c, seen)
	c.stale = c.failingWayIsSilent(seen)
	if !c.stale { // silence never makes a site pass
		c.take(seen, r.now)
	}
	r.storeFailure(c)
	if r.consequenceOf(c) == onlyWarns {
		return verdict.Deadline{At: r.now}
	}
	facts := r.factsOf(c)
	facts.Silent = c.stale
	facts.RouteStale = seen.RouteStale
	facts.Restoring = seen.Restoring
	deadline := c.timer.Advance(r.now, verdict.LimitsOf(facts))
	if facts.BlamesOwnCode() {
		deadline.At = verdict.Earliest(deadline.At, c.taskErrors.Deadline(verdict.OwnErrorLimit))
	}

	// A site that passes may still lack the answer of one way, or its certificate.
	incomplete := !c.fails() && (seen.TaskSilent || seen.ProxySilent)
	c.silence.Set(r.now, incomplete)
	c.certificate.Set(r.now, c.awaitsCertificate())
	if !verdict.Reached(deadline.At, r.now) {
		return deadline
	}
	if incomplete {
		deadline.At = c.silence.Deadline(verdict.SilenceLimit)
	} else if c.awaitsCertificate() && !r.expired() {
		deadline.At = c.certificate.Deadline(verdict.CertificateLimit)
	}
	return deadline
}

// suspend pauses the limits of a site while a service is unfinished. If the site has passed, it is checked again.
func (c *siteCheck) suspend(now time.Time) {
	c.timer.Advance(now, verdict.LimitsOf(verdict.Facts{Row: c.latest.Row, Unconverged: true}))
	c.silence = verdict.Clock{}
	c.taskErrors = verdict.Clock{}
	c.final = false
}

// timeTaskErrors begins again after any other answer.
func (c *siteCheck) timeTaskErrors(seen verdict.Sighting, now time.Time) {
	if !seen.TaskErrs {
		c.taskErrors = verdict.Clock{}
		return
	}
	c.taskErrors.Set(now, true)
}

// failingWayIsSilent reports whether the site has failed at its task or at its proxy, and that could not be asked again.
func (c *siteCheck) failingWayIsSilent(seen verdict.Sighting) bool {
	switch {
	case !c.fails():
		return false
	case c.latest.Direct:
		return seen.TaskSilent
	}
	return seen.ProxySilent
}

func (c *siteCheck) take(seen verdict.Sighting, now time.Time) {
	if seen.Task.GetId() != c.latest.Task.GetId() {
		c.timer.Start = verdict.Clock{}
		c.meter = verdict.Meter{}
		held := state.WaitOf(seen.Task) // a start-first update may have waited out its 503 already
		c.timer.Unavailable = verdict.Clock{Since: held.First503, PausedAt: held.Paused503}
	}
	c.latest = seen
	c.meter.Add(seen.Work, now)
}

// storeFailure keeps in the record whether the site fails, and on which way.
func (r *Run) storeFailure(c *siteCheck) {
	if !c.fails() {
		delete(r.record.FailingSites, siteKey(c.AwaitedSite))
		return
	}
	if r.record.FailingSites == nil {
		r.record.FailingSites = map[string]bool{}
	}
	r.record.FailingSites[siteKey(c.AwaitedSite)] = c.latest.Direct
}

// recallFailure continues from a failure that an earlier leader has stored.
func (r *Run) recallFailure(c *siteCheck, seen verdict.Sighting) {
	direct, failed := r.record.FailingSites[siteKey(c.AwaitedSite)]
	if !failed || c.fails() {
		return
	}
	c.latest = verdict.Sighting{
		Row: verdict.NoAnswer, Direct: direct, Name: seen.Name, Site: seen.Site, HasWorked: seen.HasWorked,
		Cause: "it has failed, and could not be requested since",
	}
}

// factsOf returns what the run knows about a site and the services behind it.
func (r *Run) factsOf(c *siteCheck) verdict.Facts {
	f := verdict.Facts{Row: c.latest.Row, GuestMayStart: c.mayAwaitGuest(), OutOfTime: r.expired()}
	f.Pending = r.startAwaitedBy(c.AwaitedSite)
	if atWork := r.atWork(); len(atWork) > 0 {
		f.AtWork = atWork[0]
	}
	f.MayMigrate = r.mayMigrateBehind(c.AwaitedSite)
	f.OnlyOwnCodeChanged = c.worked && r.onlyOwnCodeChanged(c.AwaitedSite)
	s := r.byName[c.Service]
	if s == nil { // the run has not started it, and lacks its spec
		f.StartLimit = verdict.Limit{Length: state.DefaultStartPeriod}
		return f
	}
	spec := s.declared.Spec
	f.StartLimit = verdict.StartLimit(spec, spec.Task, converge.HasHealthCheck(spec))
	f.FirstBoot = c.boots()
	f.Busy = c.meter.Busy(c.latest.Task) || r.any((*service).busy)
	return f
}

// mayMigrateBehind reports whether the errors of a site may come from a new third-party image with data. The image can
// be behind a web server. New code of the owner in front of it is the likelier cause, though.
func (r *Run) mayMigrateBehind(st *skep.AwaitedSite) bool {
	if own := r.byName[st.Service]; st.Foreign || own != nil && own.hasNewOwnCode() {
		return false
	}
	return r.any(func(s *service) bool { return s.MayMigrate && r.siteMayNeed(st, s) })
}

// onlyOwnCodeChanged reports whether new code of the owner serves a site, and can still be reverted. After the restart of
// anything that the site may need, such as a database, a good version can fail for a while too.
func (r *Run) onlyOwnCodeChanged(st *skep.AwaitedSite) bool {
	own := r.byName[st.Service]
	if own == nil || !own.hasNewOwnCode() {
		return false
	}
	if !r.undoable() && !own.spared() {
		return false
	}
	return !r.any(func(s *service) bool { return s != own && (s.runsNewVersion() || s.spared()) && r.siteMayNeed(st, s) })
}

func (s *service) hasNewOwnCode() bool { return s.OwnCode && s.Changed }

// boots reports whether a site that had no visitors to lose looks like a slow start.
func (c *siteCheck) boots() bool {
	if c.worked {
		return false
	}
	newBehindFront := c.latest.Row == verdict.BadGateway && !c.latest.HasWorked
	return c.latest.Row == verdict.NoPort || newBehindFront
}

// mayAwaitGuest reports whether a site in a shared network looks like a guest that is still starting. The open ports
// may be those of other services, and a guest restarts with its owner even if it is no part of the run.
func (c *siteCheck) mayAwaitGuest() bool {
	if !c.latest.SharedNetwork || !c.fails() {
		return false
	}
	portClosed := c.latest.Row == verdict.NoPort || c.latest.Row == verdict.OtherPort
	return c.latest.Task == nil || portClosed
}

// awaitsCertificate reports whether a new host passes, but browsers still refuse it. That delays the verdict without changing it.
func (c *siteCheck) awaitsCertificate() bool {
	return c.newHost && !c.fails() && c.latest.CertificateOrdered
}
