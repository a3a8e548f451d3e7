package sitecheck

import (
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/internal/workload/stopdelay"
	"skep/model"
	"skep/store"
)

const (
	// deployTimeout is how long a site may delay a deploy.
	deployTimeout = 2 * time.Second
	// elsewherePatience is how long a new task may listen only on other ports or on loopback, as MongoDB and RabbitMQ
	// do while they start.
	elsewherePatience = 20 * time.Second
	socketPoll        = 500 * time.Millisecond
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
	s.requestSites(ctx, all, deployTimeout)
	s.awaitRoutes(ctx, snapshot, all, began.Add(elsewherePatience))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	recording, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	s.submit(recording, all)

	stored, findings := site.Stored(s.cfg.Store.Read()), map[string]*skep.ServiceFindings{}
	response := &skep.CheckSitesResponse{}
	for _, o := range all {
		findings[o.GetId()] = o.current(stored[o.GetId()], s.cfg.Now())
		response.Sites = append(response.Sites, o.checkedSites()...)
	}
	response.Problems = s.cfg.Problems(s.cfg.Now(), snapshot, findings, access.From(ctx).Restricted())
	return response, nil
}

func (o *observation) checkedSites() (sites []*skep.CheckedSite) {
	if o.Stopped() {
		return nil
	}
	for _, st := range o.Sites {
		checked := &skep.CheckedSite{Service: o.Name(), Url: st.Host}
		if a, asked := o.answers[st.Host]; asked {
			checked.Url, checked.Answer = a.proxy.URL(st), a.SiteAnswer
		} else if len(o.proxies) > 0 {
			checked.Url = o.proxies[0].URL(st)
		}
		sites = append(sites, checked)
	}
	return sites
}

// awaitRoutes repeats the requests for a project's sites until Traefik has had the time to find their new tasks.
// A new site, and a stack that was stopped, have no other check.
func (s *Server) awaitRoutes(ctx context.Context, snapshot *store.Snapshot, all []*observation, deadline time.Time) {
	stored, lag := site.Stored(snapshot), site.ProxyLag(snapshot)
	settled := func(o *observation) bool {
		if !state.FromCompose(o.GetSpec()) || s.cfg.Now().Sub(o.ChangedAt(o.proxies)) >= lag {
			return true
		}
		for host, a := range o.answers {
			failsNow := a.GetFault() != skep.SiteFault_SITE_FAULT_NONE && stored[o.GetId()].GetSites()[host].GetAnswered()
			if failsNow || a.GetFault() == skep.SiteFault_SITE_FAULT_NO_ROUTER || o.contradictsSockets(a.GetFault()) {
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
		s.requestSites(ctx, pending, deployTimeout)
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
// at the swarm may end, or that only the deploy's short timeout has caused.
func (o *observation) current(stored *skep.ServiceFindings, wall time.Time) *skep.ServiceFindings {
	findings := o.applyTo(stored, wall, func(string) bool { return true })
	justChanged := wall.Sub(o.ChangedAt(o.proxies)) < stopdelay.BehindTraefik
	for host, f := range findings.Sites {
		if f.Fault == skep.SiteFault_SITE_FAULT_SERVER_ERROR {
			continue // the request has reached the application
		}
		failedBefore := stored.GetSites()[host].GetFault() != skep.SiteFault_SITE_FAULT_NONE
		f.Unconfirmed = justChanged || f.Fault == skep.SiteFault_SITE_FAULT_TIMEOUT && !failedBefore
	}
	return findings
}
