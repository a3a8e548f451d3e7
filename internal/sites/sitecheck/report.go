package sitecheck

import (
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// elsewherePatience is how long a new task may listen only on other ports or on loopback, as MongoDB and RabbitMQ
	// do while they start.
	elsewherePatience = 20 * time.Second
	socketPoll        = 500 * time.Millisecond
	sitePoll          = time.Second
)

// CheckSites implements skep.SiteChecksServer.
func (s *Server) CheckSites(ctx context.Context, r *skep.CheckSitesRequest) (*skep.CheckSitesResponse, error) {
	if r.GetStack() == "" {
		return nil, model.Errorf(model.Invalid, "the check needs the name of a stack")
	}
	snapshot := s.cfg.Store.Read()
	all := observationsOf(snapshot, func(svc site.Service) bool {
		return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] == r.GetStack()
	})
	if len(all) == 0 {
		return &skep.CheckSitesResponse{}, nil
	}
	began := time.Now()
	s.readSockets(ctx, snapshot, all)
	for slices.ContainsFunc(all, s.mayOpenSoon) && time.Since(began) < elsewherePatience {
		select {
		case <-time.After(socketPoll):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		s.readSockets(ctx, snapshot, all)
	}
	s.requestSites(ctx, snapshot, all)
	s.awaitRoutes(ctx, snapshot, all, began.Add(elsewherePatience))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	s.submit(ctx, atRest(all))

	stored, findings := site.Stored(s.cfg.Store.Read()), map[string]*skep.ServiceFindings{}
	response := &skep.CheckSitesResponse{}
	for _, o := range all {
		findings[o.GetId()] = o.current(stored[o.GetId()], s.cfg.Now(), site.ProxyLag(snapshot))
		response.Sites = append(response.Sites, o.checkedSites(stored[o.GetId()])...)
	}
	response.Problems = s.cfg.Problems(s.cfg.Now(), snapshot, findings, rights.From(ctx).Restricted())
	return response, nil
}

func (o *observation) checkedSites(stored *skep.ServiceFindings) (sites []*skep.CheckedSite) {
	if o.Stopped() {
		return nil
	}
	for _, st := range o.Sites {
		sites = append(sites, o.checkedSite(st, o.evidenceAtRest(st, stored.GetSites()[st.Host]), o.whyNoAnswer(st)))
	}
	return sites
}

// awaitRoutes repeats the requests for a project's sites until Traefik has had the time to find their new tasks.
// Outside of up, a new site and a stack that was stopped have no other check.
func (s *Server) awaitRoutes(ctx context.Context, snapshot *store.Snapshot, all []*observation, deadline time.Time) {
	stored, lag := site.Stored(snapshot), site.ProxyLag(snapshot)
	settled := func(o *observation) bool {
		if !state.IsProject(o.GetSpec()) || s.cfg.Now().Sub(o.ChangedAt(o.proxies)) >= lag {
			return true
		}
		for host, a := range o.answers {
			failsNow := a.GetFault() != skep.SiteFault_SITE_FAULT_NONE && stored[o.GetId()].GetSites()[host].GetAnswered()
			unrouted := a.GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER || a.GetFault() == skep.SiteFault_SITE_FAULT_NO_SERVER
			if failsNow || unrouted || o.contradictsSockets(a.GetFault()) {
				return false
			}
		}
		return true
	}
	for time.Now().Before(deadline) {
		pending := slices.DeleteFunc(slices.Clone(all), settled)
		if len(pending) == 0 {
			return
		}
		select {
		case <-time.After(sitePoll):
		case <-ctx.Done():
			return
		}
		s.requestSites(ctx, snapshot, pending)
	}
}

// contradictsSockets reports whether an answer suggests that Traefik still uses the port of an earlier deploy.
func (o *observation) contradictsSockets(fault skep.SiteFault) bool {
	if slices.ContainsFunc(o.closed.GetPorts(), func(port uint32) bool { return slices.Contains(o.RoutedPorts, port) }) {
		return fault == skep.SiteFault_SITE_FAULT_NONE
	}
	return fault == skep.SiteFault_SITE_FAULT_BAD_GATEWAY
}

// mayOpenSoon reports whether a deploy waits for a task. It does not wait for one that listens nowhere, which is how
// every slow start looks.
func (s *Server) mayOpenSoon(o *observation) bool {
	return len(o.closed.GetListening()) > 0 && s.cfg.Now().Sub(o.closed.GetRunningSince().AsTime()) < elsewherePatience
}

// current returns the findings with the faults that have not lasted. Those are unconfirmed that Traefik's next look
// at the swarm may end, or the end of the queue of visitors who have waited for a new task.
func (o *observation) current(stored *skep.ServiceFindings, wall time.Time, lag time.Duration) *skep.ServiceFindings {
	findings := o.applyTo(stored, wall, func(string) bool { return true })
	age := wall.Sub(o.ChangedAt(o.proxies))
	justChanged := len(o.Tasks) > 0 && age < lag
	for host, f := range findings.Sites {
		fault, past := o.answers[host].GetFault(), o.past[host]
		justPassed := past.baseline != nil && past.failedAt.IsZero() && age < state.DefaultStartPeriod
		newlySlow := fault == skep.SiteFault_SITE_FAULT_TIMEOUT && stored.GetSites()[host].GetFault() == skep.SiteFault_SITE_FAULT_NONE
		f.Unconfirmed = justChanged && fault != skep.SiteFault_SITE_FAULT_NONE || justPassed && newlySlow
	}
	return findings
}
