package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/service/depends"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
)

// A deploy stays unfinished while an old task stops slowly, such as a queue consumer that completes a long job. The new
// version may have served visitors for an hour by then. The undo of a newer deploy must not restore anything older than that
// version, not even for the consumer, whose new task has yet to run.

// noteServed sets Served on each unfinished or timed-out deploy whose version serves visitors, so that a new deploy does not
// inherit its return points. The deploys in older are changed only in memory: Leader.start stores their records when the new
// deploy replaces them.
func (l *Leader) noteServed(ctx context.Context, stack string, older []*run, before baseline) error {
	s, now := l.planner.Store.Read(), l.planner.Now()
	for _, other := range older {
		other.record.Served = other.record.Outcome == skep.StackDeploy_PENDING && serves(s, other.record, before, now)
	}
	for _, d := range lookup.FileDeploysOf(s, stack) {
		leftInPlace := d.Phase == skep.StackDeploy_ENDED && d.Outcome == skep.StackDeploy_TIMED_OUT && d.UndoId == ""
		if !leftInPlace || d.Served || !serves(s, d, before, now) {
			continue
		}
		d.Served = true
		if err := l.planner.Store.Update(ctx, func(tx *store.Tx) error { return putDeploy(tx, d) }); err != nil {
			return err
		}
	}
	return nil
}

// serves reports whether the version of d is in service although d has not succeeded. The sites must work. In addition,
// either d is in its watch, or a changed service runs the new version and d waits only for old tasks that stop slowly.
func serves(s *store.Snapshot, d *skep.StackDeploy, before baseline, now time.Time) bool {
	if d.Operation != skep.StackDeploy_DEPLOY || d.Undoes != "" || !sitesWork(d, before) {
		return false
	}
	if deploy.Watching(d) {
		return true
	}
	stopping := stoppingOf(s, d.Stack, now)
	var runsNewVersion, awaitsStop bool
	for _, service := range d.Services {
		if !service.Changed {
			continue
		}
		if !service.Written {
			if slices.Contains(d.Portless, service.Name) {
				continue // such as a scheduler that depends on the consumer; it has no visitors, and keeps its spec
			}
			return false
		}
		v, exists := s.Services.Named(service.Name)
		if !exists || hasFailed(s, v) || !history.HasTasksOf(s, d.Stack, d.Revision, v) {
			return false
		}
		c := status.Convergence(now, s, v)
		switch stopsSlowly := stopping[service.Name].Grace > 0; {
		case c.State == skep.ServiceConvergence_CONVERGED:
		case !stopsSlowly:
			return false
		case c.UpToDate == 0 && isBehindSite(s, d, service.Name):
			return false // another replica answers with the old version
		default:
			awaitsStop = true
		}
		runsNewVersion = runsNewVersion || c.UpToDate > 0 && !model.Job(v.Spec)
	}
	return runsNewVersion && awaitsStop
}

// sitesWork reports whether every site that d awaits works in the new baseline, and d has recorded no failing site.
func sitesWork(d *skep.StackDeploy, before baseline) bool {
	for _, st := range d.Sites {
		isSame := func(other *skep.AwaitedSite) bool { return other.Service == st.Service && other.Host == st.Host }
		if !slices.ContainsFunc(before.working, isSame) {
			return false
		}
	}
	return len(d.FailingSites) == 0
}

func isBehindSite(s *store.Snapshot, d *skep.StackDeploy, name string) bool {
	var fronts []string
	for _, st := range d.Sites {
		fronts = append(fronts, st.Service)
	}
	return slices.Contains(depends.Of(s, d.Stack).WithDependencies(fronts), name)
}

// hasFailed reports whether the tasks of v fail, or its update has.
func hasFailed(s *store.Snapshot, v *api.Service) bool {
	return lookup.Convergence(s, v).State == skep.ServiceConvergence_FAILED || model.UpdatePaused(v) || lookup.RolledBack(v)
}
