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

// This file runs the clocks of the check that ends a deploy. A new leader begins that check again.

// siteCheck is the check of one site.
type siteCheck struct {
	*skep.AwaitedSite
	// worked is set for the sites of the record.
	worked bool

	latest verdict.Sighting
	clocks verdict.Clocks
	// start and meter belong to the task of the latest sighting.
	start   verdict.Clock
	meter   verdict.Meter
	silence verdict.Clock
	// certificate runs while the site lacks only that.
	certificate verdict.Clock
	// deadline is when the latest sighting becomes final. It is zero during a pause.
	deadline time.Time
	final    bool
}

// finishWriting goes on to pruning, once the sites are checked. That check has its own time limit.
func (r *Run) finishWriting() {
	hasSites := len(r.record.Sites) > 0 || r.record.Options.GetUp()
	r.awaitsSites = hasSites && !r.sitesChecked
	if !r.awaitsSites {
		r.enter(skep.StackDeploy_PRUNING)
	}
}

// AwaitsSites reports whether the run waits only for [Run.NoteSightings].
func (r *Run) AwaitsSites() bool { return r.awaitsSites && !Decided(r.record) }

// SitesToCheck returns the sites that have no final verdict yet. present holds all that the stack has now.
func (r *Run) SitesToCheck(present []*skep.AwaitedSite) (sites []*skep.AwaitedSite) {
	if r.checks == nil {
		for _, st := range r.record.Sites {
			st.Baseline = cmp.Or(st.Baseline, &skep.SiteBaseline{}) // release 0.7.0 stored none
			r.checks = append(r.checks, &siteCheck{AwaitedSite: st, worked: true})
		}
		for _, st := range present {
			if _, pruned := r.record.Unpruned[st.Service]; r.record.Options.GetUp() && !pruned && r.expected(st) == nil {
				r.checks = append(r.checks, &siteCheck{AwaitedSite: st})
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
		c.clocks.Advance(now, c.latest.Row, verdict.Delays{Paused: true})
		c.silence, c.final = verdict.Clock{}, false
	}
}

// NoteSightings takes a sighting for each site that [Run.SitesToCheck] has returned.
func (r *Run) NoteSightings(now time.Time, sightings []verdict.Sighting) {
	for i, c := range r.openChecks() {
		c.deadline = r.follow(c, sightings[i], now)
		c.final = verdict.Reached(c.deadline, now)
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

// follow takes a sighting, and returns when the verdict on the site is final.
func (r *Run) follow(c *siteCheck, seen verdict.Sighting, now time.Time) time.Time {
	failingWaySilent := seen.ProxySilent
	if c.latest.Direct {
		failingWaySilent = seen.TaskSilent
	}
	stillFails := c.fails() && failingWaySilent // silence never makes a site pass
	if !stillFails {
		c.take(seen, now)
	}
	s, consequence := r.byName[c.Service], r.consequenceOf(c)
	if consequence == onlyWarns {
		return now
	}
	var d verdict.Delays
	if !r.expired(now) {
		awaitsWork := len(r.atWork()) > 0 && consequence != notUpYet
		d.Paused = stillFails || seen.RouteStale || awaitsWork
	}
	c.start.Set(now, !d.Paused)
	if s != nil && !r.expired(now) {
		spec := s.declared.Spec
		limit, written := verdict.StartLimit(spec, spec.Task, converge.HasHealthCheck(spec))
		if consequence == notUpYet && !written {
			limit = verdict.FirstStartLimit
		}
		d.Starting = c.boots() || written || c.meter.Busy(c.latest.Task) || r.any((*service).busy)
		d.StartDeadline = c.start.Deadline(limit)
	}
	deadline := c.clocks.Advance(now, c.latest.Row, d)
	incomplete := !c.fails() && (seen.TaskSilent || seen.ProxySilent)
	if c.silence.Set(now, incomplete); incomplete && verdict.Reached(deadline, now) {
		return c.silence.Deadline(verdict.SilenceLimit)
	}
	c.certificate.Set(now, c.awaitsCertificate())
	if c.awaitsCertificate() && verdict.Reached(deadline, now) && !r.expired(now) {
		return c.certificate.Deadline(verdict.CertificateLimit)
	}
	return deadline
}

// awaitsCertificate reports whether a new host passes, but browsers still refuse it. That delays the verdict without changing it.
func (c *siteCheck) awaitsCertificate() bool {
	return !c.worked && !c.fails() && c.latest.CertificateOrdered
}

func (c *siteCheck) take(seen verdict.Sighting, now time.Time) {
	if seen.Task.GetId() != c.latest.Task.GetId() {
		c.start, c.meter = verdict.Clock{}, verdict.Meter{}
		held := state.WaitOf(seen.Task) // a start-first update may have waited out its 503 already
		c.clocks.Unavailable = verdict.Clock{Since: held.First503, PausedAt: held.Paused503}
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
	switch {
	case !c.deadline.IsZero():
		return text, &skep.Wait{Deadline: timestamppb.New(c.deadline)}
	case len(r.atWork()) > 0:
		return text + "; " + r.atWork()[0] + " is at work on its data", nil
	}
	return text + "; a node or the proxy is slow to respond", nil
}
