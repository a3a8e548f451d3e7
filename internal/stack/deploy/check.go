package deploy

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/verdict"
	"skep/internal/state"
	"skep/internal/workload/converge"
)

// This file runs the timers of the check that ends a deploy. A new leader begins that check again.

// siteCheck is the check of one site.
type siteCheck struct {
	*skep.AwaitedSite
	// worked is set for the sites of the record.
	worked bool
	// newHost is set if up waits for the certificate of the host.
	newHost bool

	latest verdict.Sighting
	timer  verdict.Timer
	// meter belongs to the task of the latest sighting.
	meter   verdict.Meter
	silence verdict.Clock
	// certificate runs while the site lacks only that.
	certificate verdict.Clock
	// deadline is when the latest sighting becomes final.
	deadline verdict.Deadline
	final    bool
}

func (r *Run) needsCheck() bool {
	hasSites := len(r.record.Sites) > 0 || r.record.Options.GetUp()
	return hasSites && !r.record.SitesChecked
}

// finishWriting goes on to pruning, once the sites are checked. That check has its own time limit.
func (r *Run) finishWriting() {
	if passedAhead := r.checks != nil && len(r.openChecks()) == 0; passedAhead {
		r.judgeSites()
	}
	r.awaitsSites = r.needsCheck()
	if !r.awaitsSites {
		r.enter(skep.StackDeploy_PRUNING)
	}
}

// AwaitsSites reports whether the run waits only for [Run.NoteSightings].
func (r *Run) AwaitsSites() bool { return r.awaitsSites && !Decided(r.record) }

// ChecksAhead reports whether the run takes sightings while it still waits for its services. Until that wait is over,
// a site can pass but not fail.
func (r *Run) ChecksAhead() bool { return !r.awaitsSites && !Decided(r.record) && r.mayCheckAhead() }

// SitesToCheck returns the sites that have no final verdict yet. present holds all that the stack has now.
func (r *Run) SitesToCheck(present []*skep.AwaitedSite) (sites []*skep.AwaitedSite) {
	if r.checks == nil {
		for _, st := range r.record.Sites {
			st.Baseline = cmp.Or(st.Baseline, &skep.SiteBaseline{}) // release 0.7.0 stored none
			r.checks = append(r.checks, &siteCheck{AwaitedSite: st, worked: true, newHost: st.NewHost && r.record.Options.GetUp()})
		}
		for _, st := range present {
			if _, pruned := r.record.Unpruned[st.Service]; r.record.Options.GetUp() && !pruned && r.expected(st) == nil {
				r.checks = append(r.checks, &siteCheck{AwaitedSite: st, newHost: true})
			}
		}
	}
	for _, c := range r.openChecks() {
		sites = append(sites, c.AwaitedSite)
	}
	return sites
}

func (r *Run) openChecks() []*siteCheck {
	return slices.DeleteFunc(slices.Clone(r.checks), func(c *siteCheck) bool { return c.final })
}

// PauseChecks stops the clocks while a service has not converged. The sites that have passed are checked again.
func (r *Run) PauseChecks(now time.Time) {
	for _, c := range r.checks {
		c.timer.Advance(now, verdict.Facts{Row: c.latest.Row, Silent: true})
		c.silence, c.final = verdict.Clock{}, false
	}
}

// NoteSightings takes a sighting for each site that [Run.SitesToCheck] has returned.
func (r *Run) NoteSightings(now time.Time, sightings []verdict.Sighting) {
	for i, c := range r.openChecks() {
		seen := sightings[i]
		doubtful := seen.Row.Fails() || seen.TaskSilent || seen.ProxySilent
		if !r.awaitsSites && doubtful {
			continue
		}
		c.deadline = r.follow(c, seen, now)
		c.final = verdict.Reached(c.deadline.At, now) && (r.awaitsSites || !c.fails())
	}
	if !r.awaitsSites {
		return
	}
	mustUndo := slices.ContainsFunc(r.checks, func(c *siteCheck) bool { return c.worked && c.broken() })
	if mustUndo || len(r.openChecks()) == 0 {
		r.judgeSites()
	}
}

func (c *siteCheck) fails() bool  { return c.latest.Row.Fails() }
func (c *siteCheck) broken() bool { return c.final && c.fails() }

// boots reports whether a site that had no visitors to lose looks like a slow start.
func (c *siteCheck) boots() bool {
	newBehindFront := c.latest.Row == verdict.BadGateway && !c.latest.HasWorked
	return !c.worked && (c.latest.Row == verdict.NoPort || newBehindFront)
}

// mayAwaitClient reports whether a site in a shared network looks like a client that is still starting. The open ports
// may be those of other services, and a client restarts with its owner even if it is no part of the run.
func (c *siteCheck) mayAwaitClient() bool {
	if !c.latest.SharedNetwork || !c.fails() {
		return false
	}
	return c.latest.Task == nil || c.latest.Row == verdict.NoPort || c.latest.Row == verdict.OtherPort
}

// follow takes a sighting, and returns when the verdict on the site is final.
func (r *Run) follow(c *siteCheck, seen verdict.Sighting, now time.Time) verdict.Deadline {
	key := VariableHash(c.Service + " " + c.Host)
	direct, failed := r.record.FailingSites[key]
	if failed && !c.fails() { // an earlier leader has seen that
		c.latest = seen
		c.latest.Finding, c.latest.Cause = verdict.Finding{Row: verdict.NoAnswer, Direct: direct}, "it has failed, and could not be requested since"
	}
	failingWaySilent := seen.ProxySilent
	if c.latest.Direct {
		failingWaySilent = seen.TaskSilent
	}
	stillFails := c.fails() && failingWaySilent // silence never makes a site pass
	if !stillFails {
		c.take(seen, now)
	}
	if !c.fails() {
		delete(r.record.FailingSites, key)
	} else if r.record.FailingSites == nil {
		r.record.FailingSites = map[string]bool{key: c.latest.Direct}
	} else {
		r.record.FailingSites[key] = c.latest.Direct
	}
	r.unsaved = r.unsaved || failed != c.fails() || failed && direct != c.latest.Direct
	if r.consequenceOf(c) == onlyWarns {
		return verdict.Deadline{At: now}
	}
	facts := verdict.Facts{Row: c.latest.Row}
	if !r.expired(now) {
		facts = r.factsOf(c)
		facts.Silent = stillFails || seen.RouteStale
	}
	deadline := c.timer.Advance(now, facts)

	// A site that passes may still lack the answer of one way, or its certificate.
	incomplete := !c.fails() && (seen.TaskSilent || seen.ProxySilent)
	c.silence.Set(now, incomplete)
	c.certificate.Set(now, c.awaitsCertificate())
	switch {
	case !verdict.Reached(deadline.At, now):
	case incomplete:
		deadline.At = c.silence.Deadline(verdict.SilenceLimit)
	case c.awaitsCertificate() && !r.expired(now):
		deadline.At = c.certificate.Deadline(verdict.CertificateLimit)
	}
	return deadline
}

// factsOf returns the input of a site's timer.
func (r *Run) factsOf(c *siteCheck) verdict.Facts {
	f, tolerated := verdict.Facts{Row: c.latest.Row}, r.consequenceOf(c) == notUpYet
	if atWork := r.atWork(); len(atWork) > 0 && !tolerated {
		f.AtWork = atWork[0]
	}
	f.Starting = c.mayAwaitClient()
	s := r.byName[c.Service]
	if s == nil {
		f.StartLimit = verdict.Limit{Length: state.DefaultStartPeriod}
		return f
	}
	spec := s.declared.Spec
	f.StartLimit = verdict.StartLimit(spec, spec.Task, converge.HasHealthCheck(spec))
	if tolerated && !f.StartLimit.Written {
		f.StartLimit.Length = verdict.FirstStartLimit
	}
	f.FirstBoot = c.boots()
	f.Busy = c.meter.Busy(c.latest.Task) || r.any((*service).busy)
	return f
}

// awaitsCertificate reports whether a new host passes, but browsers still refuse it. That delays the verdict without changing it.
func (c *siteCheck) awaitsCertificate() bool {
	return c.newHost && !c.fails() && c.latest.CertificateOrdered
}

func (c *siteCheck) take(seen verdict.Sighting, now time.Time) {
	if seen.Task.GetId() != c.latest.Task.GetId() {
		c.timer.Start, c.meter = verdict.Clock{}, verdict.Meter{}
		held := state.WaitOf(seen.Task) // a start-first update may have waited out its 503 already
		c.timer.Unavailable = verdict.Clock{Since: held.First503, PausedAt: held.Paused503}
	}
	c.latest = seen
	c.meter.Add(seen.Work, now)
}

// checkOf returns the check that the progress of s shows, or nil. An undo may lack the site's own service.
func (r *Run) checkOf(s *service) (shown *siteCheck) {
	if !r.awaitsSites {
		return nil
	}
	for _, c := range r.openChecks() {
		own := s == cmp.Or(r.byName[responsibleFor(c.AwaitedSite)], r.services[0])
		if own && (shown == nil || c.latest.Row > shown.latest.Row) {
			shown = c
		}
	}
	return shown
}

func (r *Run) siteProgress(c *siteCheck) (string, *skep.Wait) {
	text := "waits for its site to answer"
	switch {
	case c.latest.Row == verdict.NewMaintenance:
		return text + "; " + c.latest.Seen() + ", which passes as a maintenance page after a minute", nil
	case c.awaitsCertificate():
		return "waits up to a minute for the certificate of its site", nil
	case !c.fails():
		return text, nil
	case c.Foreign:
		text = "waits for a site of another stack to answer"
	default:
		text += "; " + c.latest.Cause
	}
	if c.deadline.Reason != "" {
		return text + "; " + c.deadline.Reason, nil
	}
	return text, &skep.Wait{Deadline: timestamppb.New(c.deadline.At)}
}
