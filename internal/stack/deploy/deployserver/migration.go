package deployserver

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/sites/readiness"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A migration is a service whose completion another service awaits. A deploy that replaced the migration's task, or
// restarted its database, would interrupt the migration halfway, and so has to wait. The tasks show whether a migration is
// running, because a task can outlast the deploy that started it.

// migration is a migration that is running or about to start.
type migration struct {
	name string
	// removed is set if the service is gone, and its task has yet to stop.
	removed bool
}

// describe returns the text that follows "waiting for".
//
// For a hanging migration it advises 'service rm', because a stop is refused while the deploy that started the migration
// still runs. The waiting deploy creates the removed service again.
func (m migration) describe() string {
	if m.removed {
		return "the removed migration " + m.name + " to stop"
	}
	return fmt.Sprintf("the migration %s to finish (see 'swarmctl service logs %[1]s'; if it hangs, end it with 'swarmctl service rm %[1]s')", m.name)
}

// awaitMigration returns the response for a deploy that could interrupt a migration, or nil. p is its prediction.
func (l *Leader) awaitMigration(r *apply.Request, p *plan.Prediction) *skep.ApplyStackResponse {
	for _, m := range migrationsToRespect(p.Before, r, l.planner.Now()) {
		if mayInterrupt(r, p, m.name) {
			wait := l.waitFor(r, m.describe())
			wait.Migration = m.name
			return wait
		}
	}
	return nil
}

// stillAwaitsMigration is [Leader.awaitMigration] before the baseline is known. It returns nil for a request that may
// attach to a running deploy.
func (l *Leader) stillAwaitsMigration(ctx context.Context, r *apply.Request) (wait *skep.ApplyStackResponse, _ error) {
	if len(migrationsToRespect(l.planner.Store.Read(), r, l.planner.Now())) == 0 {
		return nil, nil
	}
	err := l.deployLock.do(ctx, func() error {
		if _, stored := l.planner.Store.Read().Resources.Get(state.DeployID(r.Options.Name, r.Options.Record.Id)); stored {
			return nil
		}
		whole := wholeStack(r)
		running, err := l.running(r.Options.Name)
		if err != nil || slices.ContainsFunc(running, func(other *run) bool { return other.hasSameContent(whole) }) {
			return err
		}
		p, err := l.planner.PredictValid(ctx, whole)
		if err != nil {
			return err
		}
		wait = l.awaitMigration(r, p)
		return checkNoNewerDeploy(r, p)
	})
	if err != nil {
		return nil, err
	}
	return wait, nil
}

// migrationsToRespect returns the migrations in the stack of r that are under way. A rollback respects none: it is the
// way out of an outage.
func migrationsToRespect(s *store.Snapshot, r *apply.Request, now time.Time) (found []migration) {
	if r.Options.Rollback {
		return nil
	}
	stack := r.Options.Name
	awaitedUntil := sync.OnceValue(func() map[string]time.Time { return history.AwaitedUntil(s, stack, now) })
	isMigration := func(name string, began time.Time) bool {
		until, awaited := awaitedUntil()[name]
		return awaited && !began.After(until)
	}
	for _, v := range lookup.ServicesOf(s, stack) {
		if !canComplete(v.Spec) {
			continue
		}
		if began, underWay := runUnderWay(s, v, now); underWay && isMigration(store.NameOf(v), began) {
			found = append(found, migration{name: store.NameOf(v)})
		}
	}
	for t := range s.Tasks.All() {
		if _, exists := s.Services.Get(t.ServiceId); exists || !lookup.Belongs(t.GetServiceAnnotations(), stack) {
			continue
		}
		name := t.GetServiceAnnotations().GetName()
		if hasContainer(s, t) && isMigration(name, createdAt(t, now)) {
			found = append(found, migration{name: name, removed: true})
		}
	}
	return found
}

// canComplete reports whether a service can run to completion, so that another service could await it. That is true of an
// unscheduled job. Outside Compose projects, where such a service is always a job, it is also true of a service that is not
// restarted after a successful exit.
func canComplete(spec *api.ServiceSpec) bool {
	if model.Job(spec) {
		return !state.Scheduled(spec)
	}
	policy := spec.GetTask().GetRestart()
	return !state.IsProject(spec) && policy != nil && policy.Condition != api.RestartPolicy_ANY
}

// runUnderWay reports whether the current run of v has started, or is about to, and since when. A run that has failed
// and is being retried does not count, nor one that cannot start, because the next deploy may bring the fix.
func runUnderWay(s *store.Snapshot, v *api.Service, now time.Time) (began time.Time, underWay bool) {
	began = now
	var started, rejected bool
	for t := range s.TasksOf(v.Id) {
		if !isOfCurrentRun(v, t) {
			continue
		}
		switch reached := t.GetStatus().GetState(); {
		case reached == api.TaskState_FAILED && !state.HasStopReason(t), state.Crashes(t) > 0:
			return began, false
		case reached == api.TaskState_REJECTED:
			rejected = true
		case lookup.Live(t):
			began = createdAt(t, began)
			started = started || reached >= api.TaskState_STARTING
		}
	}
	if started {
		return began, true
	}
	// A migration that has yet to start counts too. Otherwise it would start while the new deploy waits for the database,
	// and the new deploy would then replace it halfway.
	c := lookup.Convergence(s, v)
	return began, !rejected && c.State == skep.ServiceConvergence_PROGRESSING && c.Completed < c.Desired
}

func isOfCurrentRun(v *api.Service, t *api.Task) bool {
	if model.Job(v.Spec) {
		return t.GetJobIteration().GetIndex() == v.GetJobStatus().GetJobIteration().GetIndex()
	}
	return lookup.Live(t) || model.SameTask(t.Spec, v.Spec.Task)
}

// createdAt returns the earlier of two times: the creation of t, and the given limit.
func createdAt(t *api.Task, latest time.Time) time.Time {
	if at := t.GetMeta().GetCreatedAt().AsTime(); at.Before(latest) {
		return at
	}
	return latest
}

// mayInterrupt reports whether the deploy of r could interrupt the named migration. The deploy must change or rerun a
// service, and one of these must be true: r declares the migration, the changed service is the migration or one of its
// dependencies, or the changed service has data.
func mayInterrupt(r *apply.Request, p *plan.Prediction, migration string) bool {
	needed := depends.Of(p.Before, r.Options.Name).WithDependencies([]string{migration})
	for _, c := range p.Plan.Changes {
		if c.Kind != store.KindService.String() || !deploy.Changes(c) && !c.Rerun {
			continue
		}
		v, _ := p.Before.Services.Named(c.Name)
		mayBeDatabase := len(readiness.DataMounts(v.GetSpec().GetTask())) > 0 // many files lack depends_on
		if r.Declares(store.KindService, migration) || slices.Contains(needed, c.Name) || mayBeDatabase {
			return true
		}
	}
	return false
}
