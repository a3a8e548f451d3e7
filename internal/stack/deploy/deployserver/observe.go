package deployserver

import (
	"context"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/sites/readiness"
	"skep/internal/sites/site"
	"skep/internal/sites/sitegate"
	"skep/internal/stack/deploy"
	"skep/internal/state"
	"skep/store"
)

// Observe implements deploy.Swarm. Its facts come from one snapshot.
func (r *run) Observe(ctx context.Context, serviceIDs []string) (deploy.Observation, error) {
	s, now := r.leader.planner.Store.Read(), r.leader.planner.Now()
	o := deploy.Observation{
		Statuses:     map[string]*skep.ServiceConvergence{},
		Handovers:    map[string]deploy.Handover{},
		Spared:       map[string]*skep.ServiceConvergence{},
		Waits:        readiness.Waits(s, r.record.Stack),
		Stopping:     stoppingOf(s, r.record.Stack, now),
		Sightings:    r.takeSightings(now),
		Confirmation: r.confirmation(ctx, s, now),
		PresentSites: func() []*skep.AwaitedSite { return sitesOf(s, r.record.Stack) },
	}
	if waitsOutOutage(s, r.record, now) {
		o.AwaitedInOutage = neededForVerdict(s, r.record)
	}
	for _, id := range serviceIDs {
		if v, exists := s.Services.Get(id); exists {
			o.Statuses[id] = status.Convergence(now, s, v)
			if r.record.Operation == skep.StackDeploy_START {
				o.Statuses[id] = statusSince(s, v, o.Statuses[id], r.record.StartedAt.AsTime(), now)
			}
			o.Statuses[id] = statusWhileWatched(s, v, o.Statuses[id], r.record.Unattended)
			o.Handovers[id] = handoverOf(s, v, now)
		}
	}
	for _, part := range r.record.Services {
		if v, exists := s.Services.Named(part.Name); exists && (part.Spared || part.MayBeSpared) {
			o.Spared[part.Name] = status.Convergence(now, s, v)
		}
	}
	return o, nil
}

func handoverOf(s *store.Snapshot, v *api.Service, now time.Time) (h deploy.Handover) {
	for t := range s.TasksOf(v.Id) {
		if check := state.RouteCheckOf(t); check.State != "" {
			h.Routes = append(h.Routes, check)
		}
	}
	served := site.Service{Service: v, Tasks: site.RunningTasks(s, v)}
	h.Complete = !served.OldTaskMayAnswer(s) && !served.HandsOver() && !served.MayStillWait(s, now)
	h.BehindGate = sitegate.HidesTask(s, v, now)
	return h
}
