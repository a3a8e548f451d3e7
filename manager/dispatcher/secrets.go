package dispatcher

import (
	"context"
	"fmt"
	"sync"
	"time"

	"skep/api"
	"skep/internal/sys/backoff"
	"skep/manager/assignments"
	"skep/model"
	"skep/store"
)

const (
	// initialFetchWait is how long a stream's first message waits for drivers. That message
	// replaces the node's assignments, so tasks that are starting would lose any secrets it
	// omits.
	initialFetchWait = time.Second
	// Backoff bounds for a failing driver.
	minFetchDelay, maxFetchDelay = time.Second, 10 * time.Second
)

// secretFetcher fetches driver-backed secrets and the logins of credential helpers for one
// node. It uses a goroutine per task, so that a slow driver delays only its own tasks.
type secretFetcher struct {
	dispatcher *Dispatcher
	// Retries stop when session ends.
	session *session
	// fetching holds the cancel function of each running fetch, by task ID.
	fetching map[string]context.CancelFunc
	results  chan resolvedSecrets
	group    sync.WaitGroup
}

// resolvedSecrets is the result of a fetch.
type resolvedSecrets struct {
	task    string
	secrets []*api.Secret
}

// follow starts fetches for tasks that lack secrets and cancels obsolete ones.
func (f *secretFetcher) follow(ctx context.Context, set *assignments.Set) {
	lacking := set.Lacking()
	for id, stop := range f.fetching {
		if lacking[id] == nil {
			stop()
			delete(f.fetching, id)
		}
	}
	for id := range lacking {
		if f.fetching[id] != nil {
			continue
		}
		if f.fetching == nil {
			f.fetching, f.results = make(map[string]context.CancelFunc), make(chan resolvedSecrets)
		}
		ctx, stop := context.WithCancel(ctx)
		f.fetching[id] = stop
		f.group.Go(func() { f.fetch(ctx, id) })
	}
}

// take adds fetched secrets to set and returns the resulting messages.
func (f *secretFetcher) take(set *assignments.Set, snapshot *store.Snapshot, result resolvedSecrets) []*api.AssignmentsMessage {
	if stop := f.fetching[result.task]; stop != nil {
		stop()
		delete(f.fetching, result.task)
	}
	return set.Provide(snapshot, result.task, result.secrets)
}

// await collects results for up to initialFetchWait and reports whether there were any.
func (f *secretFetcher) await(ctx context.Context, set *assignments.Set, snapshot *store.Snapshot) (fetched bool) {
	if len(set.Lacking()) == 0 {
		return false
	}
	timer := time.NewTimer(initialFetchWait)
	defer timer.Stop()
	for f.follow(ctx, set); len(set.Lacking()) > 0; {
		select {
		case result := <-f.results:
			f.take(set, snapshot, result)
			fetched = true
		case <-timer.C:
			return fetched
		case <-ctx.Done():
			return fetched
		}
	}
	return fetched
}

// close cancels all fetches and waits for them.
func (f *secretFetcher) close() {
	for _, stop := range f.fetching {
		stop()
	}
	f.group.Wait()
}

// fetch retries until it has all of a task's driver-backed secrets or the task is running.
// It records failures in the task's status.
func (f *secretFetcher) fetch(ctx context.Context, id string) {
	retry := backoff.Backoff{Initial: minFetchDelay, Max: maxFetchDelay}
	for f.dispatcher.sessions.isCurrent(f.session) {
		snapshot := f.dispatcher.store.Read()
		task, ok := snapshot.Tasks.Get(id)
		if !ok || task.GetStatus().GetState() >= api.TaskState_RUNNING {
			return
		}
		secrets, err := f.dispatcher.driverSecrets(ctx, snapshot, task)
		if err == nil {
			if logins := f.dispatcher.cfg.Logins; logins != nil {
				logins.Fetch(ctx, snapshot, task)
			}
			select {
			case f.results <- resolvedSecrets{id, secrets}:
			case <-ctx.Done():
			}
			return
		}
		if ctx.Err() != nil {
			return
		}
		f.dispatcher.recordSecretError(ctx, id, err)
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// driverSecrets fetches a task's driver-backed secrets. A secret with several targets is
// fetched once, because a driver may create a new credential for every request.
func (d *Dispatcher) driverSecrets(ctx context.Context, snapshot *store.Snapshot, task *api.Task) ([]*api.Secret, error) {
	var secrets []*api.Secret
	seen := make(map[string]bool)
	for ref := range model.SecretsOf(task.GetSpec()) {
		secret, ok := snapshot.Secrets.Get(ref.ID)
		if !ok || secret.GetSpec().GetDriver() == nil || seen[ref.ID] {
			continue
		}
		seen[ref.ID] = true
		resolved, err := d.cfg.Provide(ctx, secret, task)
		if err != nil {
			// Package insight builds its explanation from this wording.
			return nil, fmt.Errorf("waits for secret %s: %w", secret.GetSpec().GetAnnotations().GetName(), err)
		}
		secrets = append(secrets, resolved)
	}
	return secrets, nil
}

// recordSecretError writes a driver error to the status of a task that is still ASSIGNED.
func (d *Dispatcher) recordSecretError(ctx context.Context, id string, cause error) {
	_, err := store.Edit(ctx, d.store, id, nil, func(task *api.Task) error {
		if task.GetStatus().GetState() == api.TaskState_ASSIGNED {
			task.Status = model.Shallow(task.GetStatus())
			task.Status.Err = truncate(cause.Error())
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		d.log.WarnContext(ctx, "failed to record secret driver error in task status", "task.id", id, "cause", cause, "error", err)
	}
}
