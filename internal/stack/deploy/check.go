package deploy

import (
	"cmp"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/health/verdict"
)

// This file runs the check of the sites that ends a run. A new leader begins an unfinished check again.

// checkMode is what a sighting of a site can decide. Each step derives it from the states of the services.
type checkMode uint8

const (
	checkOff   checkMode = iota // a service is unfinished, so no site is requested and their limits pause
	checkAhead                  // the unfinished services only linger: a site can pass, but not fail
	checkDue                    // the run is done with its services: a site can pass or fail
)

// siteCheck is the check of one site.
type siteCheck struct {
	*skep.AwaitedSite
	// worked is set for the sites of the record. Only up checks the others.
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

func (c *siteCheck) fails() bool  { return c.latest.Row.Fails() }
func (c *siteCheck) broken() bool { return c.final && c.fails() }

func (r *Run) needsCheck() bool {
	if r.record.SitesChecked {
		return false
	}
	return len(r.record.Sites) > 0 || r.record.Options.GetUp()
}

// earlyCheckMode returns the mode while the run still waits for services.
func (r *Run) earlyCheckMode() checkMode {
	switch {
	case !r.needsCheck(), r.record.Options.GetDetach():
		return checkOff
	case r.sitesAnswerAsAtEnd():
		return checkAhead
	}
	return checkOff
}

// sitesAnswerAsAtEnd reports whether nothing that a deploy still does or awaits can change the answers of its sites.
func (r *Run) sitesAnswerAsAtEnd() bool {
	if r.writesAll() || len(r.record.Unpruned) > 0 {
		return false
	}
	return !r.anyIn(func(s serviceState) bool { return !s.succeeded() && s != stateLingering })
}

// checkSites takes the sightings of an observation, and ends the check once its result is certain.
func (r *Run) checkSites(mode checkMode, o Observation) {
	r.checkMode = mode
	if mode == checkOff {
		for _, c := range r.checks {
			c.suspend(r.now)
		}
		return
	}
	if r.checks == nil {
		r.checks = r.newChecks(o)
	}
	for _, c := range r.openChecks() {
		if seen, requested := o.Sightings[c.AwaitedSite]; requested {
			r.takeSighting(c, seen)
		}
	}
	workingSiteBroke := slices.ContainsFunc(r.checks, func(c *siteCheck) bool { return c.worked && c.broken() })
	allFinal := mode == checkDue && len(r.openChecks()) == 0
	if workingSiteBroke || allFinal {
		r.judgeSites()
	}
}

// newChecks returns a check for each site that has worked and, for up, for the stack's other sites.
func (r *Run) newChecks(o Observation) (checks []*siteCheck) {
	up := r.record.Options.GetUp()
	for _, st := range r.record.Sites {
		st.Baseline = cmp.Or(st.Baseline, &skep.SiteBaseline{}) // release 0.7.0 stored none
		checks = append(checks, &siteCheck{AwaitedSite: st, worked: true, newHost: st.NewHost && up})
	}
	if !up || o.PresentSites == nil {
		return checks
	}
	for _, st := range o.PresentSites() {
		_, goesAway := r.record.Unpruned[st.Service]
		if !goesAway && awaitedSite(r.record, st) == nil {
			checks = append(checks, &siteCheck{AwaitedSite: st, newHost: true})
		}
	}
	return checks
}

func (r *Run) openChecks() []*siteCheck {
	return slices.DeleteFunc(slices.Clone(r.checks), func(c *siteCheck) bool { return c.final })
}

// takeSighting gives a sighting the weight that the mode allows.
func (r *Run) takeSighting(c *siteCheck, seen verdict.Sighting) {
	doubtful := seen.Row.Fails() || seen.TaskSilent || seen.ProxySilent
	if r.checkMode == checkAhead && doubtful {
		return
	}
	c.deadline = r.follow(c, seen)
	c.final = verdict.Reached(c.deadline.At, r.now)
}

// siteRequest asks for the sites that have no final verdict yet.
func (r *Run) siteRequest() (request SiteRequest) {
	if r.checkMode == checkOff || Decided(r.record) {
		return request
	}
	for _, c := range r.openChecks() {
		request.Sites = append(request.Sites, c.AwaitedSite)
	}
	request.ReroutedAt = r.reroutedAt()
	return request
}

// reroutedAt returns when the run last changed Traefik's labels. A route can use the labels of any service.
func (r *Run) reroutedAt() time.Time {
	last := r.record.PrunedAt.AsTime()
	for _, s := range r.services {
		if s.Rerouted && s.WrittenAt.AsTime().After(last) {
			last = s.WrittenAt.AsTime()
		}
	}
	return last
}

// prunesBeforeCheck reports whether a site has moved to a new service, and the old one has to go before the check.
func (r *Run) prunesBeforeCheck() bool {
	if r.checkMode != checkDue {
		return false
	}
	return slices.ContainsFunc(r.record.Sites, r.formerServiceMayAnswer)
}

func (r *Run) formerServiceMayAnswer(st *skep.AwaitedSite) bool {
	_, unpruned := r.record.Unpruned[st.FormerService]
	return unpruned && r.record.PrunedAt == nil
}

// siteAwaitsWork reports whether the limit of a failing site pauses for work on data.
func (r *Run) siteAwaitsWork() bool {
	paused := func(c *siteCheck) bool { return c.fails() && r.consequenceOf(c) != notUpYet }
	return slices.ContainsFunc(r.openChecks(), paused) && len(r.atWork()) > 0
}
