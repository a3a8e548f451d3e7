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

// supervisor manages the node's tasks.
type supervisor struct {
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

// entry is one task of the node. Its fields are guarded by the supervisor's mutex.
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

// newSupervisor returns a supervisor that calls refresh when the node description may have changed.
func newSupervisor(cfg Config, refresh func()) *supervisor {
	s := &supervisor{
		executor: cfg.Executor,
		now:      cfg.Now,
		log:      cfg.Log,
		outbox:   newOutbox(),
		tasks:    make(map[string]*entry),
		changed:  make(chan struct{}),
	}
	s.journal = newJournal(cfg.Storage, cfg.Log, s.record)
	s.volumes = csi.New(csi.Config{
		Drivers: plugin.Dir(cfg.PluginDir), Dir: cfg.VolumesDir, Secret: s.deps.secret, InUse: s.hasVolume,
		Arrived: s.retryNow, Described: refresh, Spawn: func(f func(context.Context)) { s.spawn(f) }, Log: cfg.Log,
	})
	return s
}

// resume starts runners for the stored tasks.
func (s *supervisor) resume() error {
	records, err := s.journal.storage.Load()
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Task == nil { // incomplete record: delete it
			s.journal.mark(r.ID, false)
			continue
		}
		s.mu.Lock()
		s.add(r.Task, r.Status, r.Gone)
		s.mu.Unlock()
	}
	s.startWaiting()
	return nil
}

// removeUnknown removes tasks that the executor has but the storage has lost, which would
// otherwise run forever. It waits for the removals so that a reassigned task starts from scratch.
func (s *supervisor) removeUnknown(ctx context.Context) {
	persistent, ok := s.executor.(exec.Persistent)
	if !ok {
		return
	}
	kept, err := persistent.Tasks()
	if err != nil {
		s.log.Warn("failed to list orphaned tasks", "error", err)
		return
	}
	var group sync.WaitGroup
	for _, id := range kept {
		s.mu.Lock()
		_, known := s.tasks[id]
		s.mu.Unlock()
		if known {
			continue
		}
		group.Go(func() {
			if err := persistent.Remove(ctx, id); err != nil {
				s.log.Warn("failed to remove orphaned task", "task.id", id, "error", err)
			}
		})
	}
	group.Wait()
}

// record implements journal.record.
func (s *supervisor) record(id string, withTask bool) (Record, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.tasks[id]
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
func (s *supervisor) assign(ctx context.Context, a assignment) error {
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
		s.deps.replace(secrets, configs, isFinalPart(a.changes))
		s.volumes.Replace(a.changes, s.keptVolumes(a.changes))
	} else {
		s.deps.change(secrets, configs, isFinalPart(a.changes))
		s.volumes.Assign(a.changes)
	}
	depsChanged := a.complete || len(secrets)+len(configs) > 0
	s.mu.Lock()
	for _, change := range a.changes {
		if item, ok := change.GetAssignment().GetItem().(*api.Assignment_Task); ok && change.GetAction() == api.AssignmentChange_UPDATE && item.Task.GetId() != "" {
			s.put(item.Task)
			if a.complete {
				s.resendIfStale(item.Task)
			}
		}
	}
	for id, e := range s.tasks {
		if stays, listed := assigned[id]; listed && !stays || a.complete && !listed {
			s.withdraw(id, e)
		}
		if depsChanged && e.runner != nil {
			e.runner.retryNow()
		}
	}
	starts := len(s.waiting) > 0
	s.mu.Unlock()
	if !starts {
		return nil
	}
	if err := s.journal.flush(ctx); err != nil {
		return fmt.Errorf("store assigned tasks: %w", err)
	}
	s.startWaiting()
	return nil
}

// holding returns the digest of the node's assignments. It is empty until a complete assignment
// has arrived, and while a reassigned task is being removed.
func (s *supervisor) holding() string {
	var hasher model.AssignmentHasher
	sum, whole := s.deps.holding(&hasher)
	if !whole {
		return ""
	}
	sum = sum.Plus(s.volumes.Digest(&hasher))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.tasks {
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
func (s *supervisor) put(task *api.Task) {
	if s.closed {
		return
	}
	e := s.tasks[task.GetId()]
	switch {
	case e == nil:
		s.add(task, task.GetStatus(), false)
		s.journal.mark(task.GetId(), true)
	case e.gone:
		e.reassigned = task
	case e.runner == nil:
	case e.runner.assigned(task):
		e.task = task
		s.journal.mark(task.GetId(), true)
	}
}

// add creates a task's runner for startWaiting to start. The caller holds w.mu.
func (s *supervisor) add(task *api.Task, status *api.TaskStatus, gone bool) {
	id := task.GetId()
	e := &entry{task: task, gone: gone}
	s.tasks[id] = e
	controller, err := s.executor.Controller(task, taskDependencies{&s.deps, s.volumes, task})
	if err != nil {
		e.rejected = status
		if !model.Terminal(status.GetState()) {
			e.rejected = &api.TaskStatus{
				State:     api.TaskState_REJECTED,
				Timestamp: timestamppb.New(s.now()),
				Message:   "resolving controller failed",
				Err:       err.Error(),
			}
			if status.GetState() >= api.TaskState_STARTING {
				e.rejected.State = api.TaskState_FAILED
			}
			s.journal.mark(id, false)
			s.outbox.put(id, e.rejected)
		}
		if gone {
			delete(s.tasks, id)
			s.journal.mark(id, false)
		}
		return
	}
	if status == nil {
		status = &api.TaskStatus{}
	}
	e.runner = &taskRunner{id: id, controller: controller, now: s.now, report: s.report, log: s.log, task: task, status: status}
	if gone {
		e.runner.requestRemoval(removeTask)
	}
	s.waiting = append(s.waiting, e)
}

// withdraw starts the removal of a task. The caller holds w.mu.
func (s *supervisor) withdraw(id string, e *entry) {
	e.reassigned = nil
	if e.gone {
		return
	}
	e.gone = true
	s.outbox.drop(id)
	s.journal.mark(id, false)
	if e.runner == nil {
		s.forget(id)
		return
	}
	e.runner.requestRemoval(removeTask)
}

// forget deletes the entry of a removed task. The caller holds w.mu.
func (s *supervisor) forget(id string) {
	delete(s.tasks, id)
	s.journal.mark(id, false)
	s.wake()
}

// wake notifies the goroutines waiting for a change. The caller holds w.mu.
func (s *supervisor) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
	s.volumes.Ended()
}

// startWaiting starts the runners in w.waiting.
func (s *supervisor) startWaiting() {
	s.mu.Lock()
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, e := range waiting {
		s.spawn(func(ctx context.Context) {
			if e.runner.run(ctx) {
				s.removed(ctx, e)
			}
		})
	}
}

// removed deletes the entry of a removed task and restarts the task if it was reassigned.
func (s *supervisor) removed(ctx context.Context, e *entry) {
	s.mu.Lock()
	s.forget(e.task.GetId())
	if e.reassigned != nil {
		s.put(e.reassigned)
	}
	starts := len(s.waiting) > 0
	s.mu.Unlock()
	if starts && s.journal.flush(ctx) == nil { // on error, the next assignment starts them
		s.startWaiting()
	}
}

// report stores a new task status and queues it for the managers.
func (s *supervisor) report(id string, status *api.TaskStatus) {
	s.mu.Lock()
	e := s.tasks[id]
	known := e != nil && !e.gone
	if known {
		s.journal.mark(id, false)
		s.outbox.put(id, status)
	}
	if state := status.GetState(); state == api.TaskState_STARTING || model.Terminal(state) {
		s.wake()
	}
	s.mu.Unlock()
}

// resendIfStale queues a task's status if the managers have a different one, since a report from
// an earlier session may have been lost. Resending all statuses would overload a new leader.
func (s *supervisor) resendIfStale(task *api.Task) {
	if e := s.tasks[task.GetId()]; e != nil && !e.gone {
		if current := e.status(); !sameStatus(current, task.GetStatus()) {
			s.outbox.put(task.GetId(), current)
		}
	}
}

// leave stops and removes all tasks and rejects new ones. Tasks that remain when ctx is done are
// killed.
func (s *supervisor) leave(ctx context.Context) error {
	s.removeAll(shutdownAndRemove)
	if s.waitEmpty(ctx) {
		return s.volumes.Leave(ctx)
	}
	s.removeAll(terminateAndRemove)
	const killTimeout = 10 * time.Second
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancel()
	if s.waitEmpty(last) {
		return s.volumes.Leave(last)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Errorf("%d tasks could not be stopped: %w", len(s.tasks), context.Cause(ctx))
}

func (s *supervisor) removeAll(mode removalMode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for id, e := range s.tasks {
		e.gone, e.reassigned = true, nil
		s.journal.mark(id, false)
		if e.runner == nil {
			s.forget(id)
		} else {
			e.runner.requestRemoval(mode)
		}
	}
}

// waitEmpty waits until all tasks are removed. It returns false if ctx is done first.
func (s *supervisor) waitEmpty(ctx context.Context) bool {
	return s.waitUntil(ctx, func() bool { return len(s.tasks) == 0 })
}

// waitUntil calls done, with w.mu held, after each change until it returns true. It returns false
// if ctx is done first.
func (s *supervisor) waitUntil(ctx context.Context, done func() bool) bool {
	for {
		s.mu.Lock()
		current, changed := done(), s.changed
		s.mu.Unlock()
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
