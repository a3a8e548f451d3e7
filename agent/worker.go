package agent

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/agent/csi"
	"skep/agent/exec"
	"skep/api"
	"skep/model"
	"skep/plugin"
)

// worker manages the node's tasks.
type worker struct {
	executor exec.Executor
	now      func() time.Time
	log      *slog.Logger
	journal  *journal
	outbox   *outbox
	deps     dependencyStore
	volumes  *csi.Volumes

	// spawn starts a goroutine that lives until the agent stops.
	spawn func(func(context.Context))

	mu    sync.Mutex
	tasks map[string]*entry
	// waiting holds the entries that start once they are stored.
	waiting []*entry
	closed  bool
	// changed is closed and replaced whenever a task starts, stops or is removed.
	changed chan struct{}
}

// entry is one task of the node. Its fields are guarded by the worker's mutex.
type entry struct {
	task *api.Task
	// runner is nil if the executor cannot run the task. The status is then in rejected.
	runner   *taskRunner
	rejected *api.TaskStatus
	gone     bool
	// reassigned is set if the task was assigned again during its removal.
	reassigned *api.Task
	// digest caches the result of holding for the task and status in digestOf.
	digest   model.AssignmentDigest
	digestOf struct {
		task   *api.Task
		status *api.TaskStatus
	}
}

// holding returns the task's digest. It is cached because a leader change makes every node in the
// cluster need it at once.
func (e *entry) holding(hasher *model.AssignmentHasher) model.AssignmentDigest {
	if status := e.status(); e.digestOf.task != e.task || e.digestOf.status != status {
		e.digest = hasher.Task(e.task, status)
		e.digestOf.task, e.digestOf.status = e.task, status
	}
	return e.digest
}

func (e *entry) status() *api.TaskStatus {
	if e.runner == nil {
		return e.rejected
	}
	return e.runner.current().status
}

// newWorker returns a worker that calls refresh when the node description may have changed.
func newWorker(cfg Config, refresh func()) *worker {
	w := &worker{
		executor: cfg.Executor,
		now:      cfg.Now,
		log:      cfg.Log,
		outbox:   newOutbox(),
		tasks:    make(map[string]*entry),
		changed:  make(chan struct{}),
	}
	w.journal = newJournal(cfg.Storage, cfg.Log, w.record)
	w.volumes = csi.New(csi.Config{
		Drivers: plugin.Dir(cfg.PluginDir), Dir: cfg.VolumesDir, Secret: w.deps.secret, InUse: w.hasVolume,
		Arrived: w.retryNow, Described: refresh, Spawn: func(f func(context.Context)) { w.spawn(f) }, Log: cfg.Log,
	})
	return w
}

// resume starts runners for the stored tasks.
func (w *worker) resume() error {
	records, err := w.journal.storage.Load()
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Task == nil { // incomplete record: delete it
			w.journal.mark(r.ID, false)
			continue
		}
		w.mu.Lock()
		w.add(r.Task, r.Status, r.Gone)
		w.mu.Unlock()
	}
	w.startWaiting()
	return nil
}

// removeUnknown removes tasks that the executor has but the storage has lost, which would
// otherwise run forever. It waits for the removals so that a reassigned task starts from scratch.
func (w *worker) removeUnknown(ctx context.Context) {
	persistent, ok := w.executor.(exec.Persistent)
	if !ok {
		return
	}
	kept, err := persistent.Tasks()
	if err != nil {
		w.log.Warn("failed to list orphaned tasks", "error", err)
		return
	}
	var group sync.WaitGroup
	for _, id := range kept {
		w.mu.Lock()
		_, known := w.tasks[id]
		w.mu.Unlock()
		if known {
			continue
		}
		group.Go(func() {
			if err := persistent.Remove(ctx, id); err != nil {
				w.log.Warn("failed to remove orphaned task", "task.id", id, "error", err)
			}
		})
	}
	group.Wait()
}

// record implements journal.record.
func (w *worker) record(id string, withTask bool) (Record, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.tasks[id]
	if e == nil {
		return Record{}, false
	}
	r := Record{ID: id, Status: e.status(), Gone: e.gone}
	if withTask {
		r.Task = e.task
	}
	return r, true
}

// assignment is one message of the Assignments or Tasks stream.
type assignment struct {
	// complete means that the changes replace all previous assignments.
	complete bool
	changes  []*api.AssignmentChange
}

// assign applies an assignment. New tasks start only after they are stored, so that a crash cannot
// leave an unrecorded task running.
func (w *worker) assign(ctx context.Context, a assignment) error {
	assigned := make(map[string]bool)
	secrets, configs := make(map[string]*api.Secret), make(map[string]*api.Config)
	for _, change := range a.changes {
		remove := change.GetAction() == api.AssignmentChange_REMOVE
		switch item := change.GetAssignment().GetItem().(type) {
		case *api.Assignment_Secret:
			secrets[item.Secret.GetId()] = nilIf(remove, item.Secret)
		case *api.Assignment_Config:
			configs[item.Config.GetId()] = nilIf(remove, item.Config)
		case *api.Assignment_Task:
			assigned[item.Task.GetId()] = !remove
		}
	}
	// Apply dependencies before tasks, regardless of their order in the message.
	if a.complete {
		w.deps.replace(secrets, configs, isFinalPart(a.changes))
		w.volumes.Replace(a.changes, w.keptVolumes(a.changes))
	} else {
		w.deps.change(secrets, configs, isFinalPart(a.changes))
		w.volumes.Assign(a.changes)
	}
	depsChanged := a.complete || len(secrets)+len(configs) > 0
	w.mu.Lock()
	for _, change := range a.changes {
		if item, ok := change.GetAssignment().GetItem().(*api.Assignment_Task); ok && change.GetAction() == api.AssignmentChange_UPDATE && item.Task.GetId() != "" {
			w.put(item.Task)
			if a.complete {
				w.resendIfStale(item.Task)
			}
		}
	}
	for id, e := range w.tasks {
		if stays, listed := assigned[id]; listed && !stays || a.complete && !listed {
			w.withdraw(id, e)
		}
		if depsChanged && e.runner != nil {
			e.runner.retryNow()
		}
	}
	starts := len(w.waiting) > 0
	w.mu.Unlock()
	if !starts {
		return nil
	}
	if err := w.journal.flush(ctx); err != nil {
		return fmt.Errorf("store assigned tasks: %w", err)
	}
	w.startWaiting()
	return nil
}

// holding returns the digest of the node's assignments. It is empty until a complete assignment
// has arrived, and while a reassigned task is being removed.
func (w *worker) holding() string {
	var hasher model.AssignmentHasher
	sum, whole := w.deps.holding(&hasher)
	if !whole {
		return ""
	}
	sum = sum.Plus(w.volumes.Digest(&hasher))
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.tasks {
		if e.reassigned != nil {
			return ""
		}
		if !e.gone {
			sum = sum.Plus(e.holding(&hasher))
		}
	}
	return sum.String()
}

func nilIf[T any](condition bool, v *T) *T {
	if condition {
		return nil
	}
	return v
}

// put adds or updates a task. The caller holds w.mu.
func (w *worker) put(task *api.Task) {
	if w.closed {
		return
	}
	e := w.tasks[task.GetId()]
	switch {
	case e == nil:
		w.add(task, task.GetStatus(), false)
		w.journal.mark(task.GetId(), true)
	case e.gone:
		e.reassigned = task
	case e.runner == nil:
	case e.runner.assigned(task):
		e.task = task
		w.journal.mark(task.GetId(), true)
	}
}

// add creates a task's runner for startWaiting to start. The caller holds w.mu.
func (w *worker) add(task *api.Task, status *api.TaskStatus, gone bool) {
	id := task.GetId()
	e := &entry{task: task, gone: gone}
	w.tasks[id] = e
	controller, err := w.executor.Controller(task, taskDependencies{&w.deps, w.volumes, task})
	if err != nil {
		e.rejected = status
		if !model.Terminal(status.GetState()) {
			e.rejected = &api.TaskStatus{
				State:     api.TaskState_REJECTED,
				Timestamp: timestamppb.New(w.now()),
				Message:   "resolving controller failed",
				Err:       err.Error(),
			}
			if status.GetState() >= api.TaskState_STARTING {
				e.rejected.State = api.TaskState_FAILED
			}
			w.journal.mark(id, false)
			w.outbox.put(id, e.rejected)
		}
		if gone {
			delete(w.tasks, id)
			w.journal.mark(id, false)
		}
		return
	}
	if status == nil {
		status = &api.TaskStatus{}
	}
	e.runner = &taskRunner{id: id, controller: controller, now: w.now, report: w.report, log: w.log, task: task, status: status}
	if gone {
		e.runner.requestRemoval(removeTask)
	}
	w.waiting = append(w.waiting, e)
}

// withdraw starts the removal of a task. The caller holds w.mu.
func (w *worker) withdraw(id string, e *entry) {
	e.reassigned = nil
	if e.gone {
		return
	}
	e.gone = true
	w.outbox.drop(id)
	w.journal.mark(id, false)
	if e.runner == nil {
		w.forget(id)
		return
	}
	e.runner.requestRemoval(removeTask)
}

// forget deletes the entry of a removed task. The caller holds w.mu.
func (w *worker) forget(id string) {
	delete(w.tasks, id)
	w.journal.mark(id, false)
	w.wake()
}

// wake notifies the goroutines waiting for a change. The caller holds w.mu.
func (w *worker) wake() {
	close(w.changed)
	w.changed = make(chan struct{})
	w.volumes.Ended()
}

// startWaiting starts the runners in w.waiting.
func (w *worker) startWaiting() {
	w.mu.Lock()
	waiting := w.waiting
	w.waiting = nil
	w.mu.Unlock()
	for _, e := range waiting {
		w.spawn(func(ctx context.Context) {
			if e.runner.run(ctx) {
				w.removed(ctx, e)
			}
		})
	}
}

// removed deletes the entry of a removed task and restarts the task if it was reassigned.
func (w *worker) removed(ctx context.Context, e *entry) {
	w.mu.Lock()
	w.forget(e.task.GetId())
	if e.reassigned != nil {
		w.put(e.reassigned)
	}
	starts := len(w.waiting) > 0
	w.mu.Unlock()
	if starts && w.journal.flush(ctx) == nil { // on error, the next assignment starts them
		w.startWaiting()
	}
}

// report stores a new task status and queues it for the managers.
func (w *worker) report(id string, status *api.TaskStatus) {
	w.mu.Lock()
	e := w.tasks[id]
	known := e != nil && !e.gone
	if known {
		w.journal.mark(id, false)
		w.outbox.put(id, status)
	}
	if state := status.GetState(); state == api.TaskState_STARTING || model.Terminal(state) {
		w.wake()
	}
	w.mu.Unlock()
}

// resendIfStale queues a task's status if the managers have a different one, since a report from
// an earlier session may have been lost. Resending all statuses would overload a new leader.
func (w *worker) resendIfStale(task *api.Task) {
	if e := w.tasks[task.GetId()]; e != nil && !e.gone {
		if current := e.status(); !sameStatus(current, task.GetStatus()) {
			w.outbox.put(task.GetId(), current)
		}
	}
}

// leave stops and removes all tasks and rejects new ones. Tasks that remain when ctx is done are
// killed.
func (w *worker) leave(ctx context.Context) error {
	w.removeAll(shutdownAndRemove)
	if w.waitEmpty(ctx) {
		return w.volumes.Leave(ctx)
	}
	w.removeAll(terminateAndRemove)
	const killTimeout = 10 * time.Second
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancel()
	if w.waitEmpty(last) {
		return w.volumes.Leave(last)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Errorf("%d tasks could not be stopped: %w", len(w.tasks), context.Cause(ctx))
}

func (w *worker) removeAll(mode removalMode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for id, e := range w.tasks {
		e.gone, e.reassigned = true, nil
		w.journal.mark(id, false)
		if e.runner == nil {
			w.forget(id)
		} else {
			e.runner.requestRemoval(mode)
		}
	}
}

// waitEmpty waits until all tasks are removed. It returns false if ctx is done first.
func (w *worker) waitEmpty(ctx context.Context) bool {
	return w.waitUntil(ctx, func() bool { return len(w.tasks) == 0 })
}

// waitUntil calls done, with w.mu held, after each change until it returns true. It returns false
// if ctx is done first.
func (w *worker) waitUntil(ctx context.Context, done func() bool) bool {
	for {
		w.mu.Lock()
		current, changed := done(), w.changed
		w.mu.Unlock()
		if current {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}
