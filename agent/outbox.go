package agent

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// maxReport limits the bytes of statuses per call, safely below the manager's 4 MiB limit.
const maxReport = 3 << 20

// outbox holds the newest status of each task that the managers have not
// confirmed.
type outbox struct {
	mu      sync.Mutex
	pending map[string]*api.TaskStatus
	ready   chan struct{}
	// sending is true from take to sent.
	sending bool
	// acked is closed and replaced on each call to sent.
	acked chan struct{}
}

func newOutbox() *outbox {
	return &outbox{ready: make(chan struct{}, 1), acked: make(chan struct{})}
}

// put queues a status, replacing any older one for the task.
func (o *outbox) put(task string, status *api.TaskStatus) {
	o.mu.Lock()
	if o.pending == nil {
		o.pending = make(map[string]*api.TaskStatus)
	}
	o.pending[task] = status
	o.mu.Unlock()
	o.wake()
}

// drop discards the queued status of a task.
func (o *outbox) drop(task string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.pending, task)
}

// take dequeues up to maxReport bytes of statuses.
func (o *outbox) take() []*api.UpdateTaskStatusRequest_TaskStatusUpdate {
	o.mu.Lock()
	defer o.mu.Unlock()
	var updates []*api.UpdateTaskStatusRequest_TaskStatusUpdate
	size := 0
	for task, status := range o.pending {
		size += proto.Size(status) + len(task) + 16
		if size > maxReport && len(updates) > 0 {
			o.wake()
			o.sending = true
			return updates
		}
		updates = append(updates, &api.UpdateTaskStatusRequest_TaskStatusUpdate{TaskId: task, Status: status})
		delete(o.pending, task)
	}
	o.pending = nil // free the map while idle
	o.sending = len(updates) > 0
	return updates
}

// sent records that the manager acknowledged the last batch.
func (o *outbox) sent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sending = false
	close(o.acked)
	o.acked = make(chan struct{})
}

// requeue puts back an undelivered batch, except for tasks that have a newer status.
func (o *outbox) requeue(updates []*api.UpdateTaskStatusRequest_TaskStatusUpdate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sending = false
	if o.pending == nil {
		o.pending = make(map[string]*api.TaskStatus)
	}
	for _, u := range updates {
		if _, newer := o.pending[u.GetTaskId()]; !newer {
			o.pending[u.GetTaskId()] = u.GetStatus()
		}
	}
	o.wake()
}

// drained waits until all statuses are acknowledged. It returns false if ctx is done first.
func (o *outbox) drained(ctx context.Context) bool {
	for {
		o.mu.Lock()
		done, acked := len(o.pending) == 0 && !o.sending, o.acked
		o.mu.Unlock()
		if done {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-acked:
		}
	}
}

func (o *outbox) wake() {
	select {
	case o.ready <- struct{}{}:
	default:
	}
}
