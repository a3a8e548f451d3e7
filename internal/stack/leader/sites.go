package leader

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/health/site"
	"skep/internal/health/verdict"
	"skep/internal/stack/deploy"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/store"
)

// Sites requests sites from their tasks and proxies. Its methods can take long, so they are not called within the turn.
type Sites interface {
	// Working returns the sites of the named services that work, and a note for each that cannot be checked.
	Working(ctx context.Context, services []string) (working []*skep.AwaitedSite, notes []string)
	// Check returns a sighting of each site.
	Check(ctx context.Context, s *store.Snapshot, sites []*skep.AwaitedSite) []verdict.Sighting
	// Listening returns the addresses on which services listen, by name. It omits those that cannot be read.
	Listening(ctx context.Context, services []*api.Service) map[string][]string
	// DiskTraffic returns how many bytes a task of each service reads and writes in ten seconds, by name.
	DiskTraffic(ctx context.Context, services []*api.Service) map[string]uint64
}

// checkInterval is the time between two checks of a deploy's sites.
const checkInterval = time.Second

// checkSites checks the sites for as long as r waits for that, and passes on the sightings.
func (l *Leader) checkSites(ctx context.Context, r *run) error {
	s, now := l.planner.Store.Read(), l.planner.Now()
	switch {
	case !r.AwaitsSites() && !r.ChecksAhead():
		r.sightings = nil
		r.PauseChecks(now)
	case len(r.sightings) > 0:
		r.NoteSightings(now, <-r.sightings)
		r.sightings, r.checkedAt = nil, now
		return r.Advance(ctx, r, l.planner.Now)
	case r.sightings == nil && now.Sub(r.checkedAt).Abs() >= checkInterval:
		sites := r.SitesToCheck(sitesOf(s, r.record.Stack))
		if outdatedRoutes := now.Sub(r.ReroutedAt()).Abs() < site.ProxyLag(s); outdatedRoutes && len(sites) > 0 {
			break
		}
		if r.ChecksAhead() && len(sites) == 0 {
			break
		}
		sightings := make(chan []verdict.Sighting, 1)
		r.sightings = sightings
		l.checks.Go(func() {
			if seen := l.cfg.Sites.Check(ctx, s, sites); ctx.Err() == nil {
				sightings <- seen
			}
		})
	}
	return nil
}

func (l *Leader) handoverOf(serviceID string) (h deploy.Handover) {
	s := l.planner.Store.Read()
	svc, exists := s.Services.Get(serviceID)
	if !exists {
		return h
	}
	for t := range s.TasksOf(serviceID) {
		if check := state.RouteCheckOf(t); check.State != "" {
			h.Routes = append(h.Routes, check)
		}
	}
	served := site.Service{Service: svc, Tasks: site.RunningTasks(s, svc)}
	h.Complete = !served.OldTaskMayAnswer(s) && !served.HandsOver() && !served.MayStillWait(s, l.planner.Now())
	return h
}

// AwaitChecks returns once the checks that earlier steps have started are over.
func (l *Leader) AwaitChecks() { l.checks.Wait() }

func sitesOf(s *store.Snapshot, stack string) (sites []*skep.AwaitedSite) {
	for _, svc := range site.Services(s) {
		if !object.Belongs(svc.GetSpec().GetAnnotations(), stack) {
			continue
		}
		for _, st := range svc.Sites {
			sites = append(sites, &skep.AwaitedSite{Service: svc.Name(), Host: st.Host})
		}
	}
	return sites
}

// showForeignSites removes the sites of other stacks from d, or names those that have failed if the caller is an admin.
func showForeignSites(ctx context.Context, d *skep.StackDeploy) {
	if access.From(ctx).Restricted() {
		d.Sites = slices.DeleteFunc(d.Sites, (*skep.AwaitedSite).GetForeign)
		return
	}
	for _, st := range d.Sites {
		if st.Foreign && st.Failure != "" {
			d.Cause += "\nThe " + st.Failure + "."
		}
	}
}
