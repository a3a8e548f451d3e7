package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// writeRetryDelay is the delay after a failed storage write.
const writeRetryDelay = time.Second

// journal persists the supervisor's state in batches. Tasks marked during one write share the next.
type journal struct {
	storage Storage
	// record returns the record to store, or false to delete it. It includes Record.Task only if
	// withTask is set.
	record func(id string, withTask bool) (Record, bool)
	log    *slog.Logger

	mu      sync.Mutex
	marked  map[string]bool // dirty task IDs; true if Record.Task must be written too
	waiting []chan<- error
	ready   chan struct{}
}

func newJournal(storage Storage, log *slog.Logger, record func(string, bool) (Record, bool)) *journal {
	return &journal{storage: storage, record: record, log: log, marked: make(map[string]bool), ready: make(chan struct{}, 1)}
}

// mark schedules a write of a task's status and, if withTask is set, of the task itself.
func (j *journal) mark(id string, withTask bool) {
	j.mu.Lock()
	j.marked[id] = j.marked[id] || withTask
	j.mu.Unlock()
	j.wake()
}

// flush returns when everything marked before is durable.
func (j *journal) flush(ctx context.Context) error {
	done := make(chan error, 1)
	j.mu.Lock()
	j.waiting = append(j.waiting, done)
	j.mu.Unlock()
	j.wake()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (j *journal) wake() {
	select {
	case j.ready <- struct{}{}:
	default:
	}
}

// run writes batches until ctx is done. The caller must then call write for the final batch.
func (j *journal) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-j.ready:
		}
		if err := j.write(); err != nil {
			j.log.Error("failed to store task state", "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(writeRetryDelay):
				j.wake()
			}
		}
	}
}

// write stores the marked tasks and sends the result to pending flush calls.
func (j *journal) write() error {
	j.mu.Lock()
	marked, waiting := j.marked, j.waiting
	j.marked, j.waiting = make(map[string]bool), nil
	j.mu.Unlock()
	var changed []Record
	var deleted []string
	for id, withTask := range marked {
		if record, ok := j.record(id, withTask); ok {
			changed = append(changed, record)
		} else {
			deleted = append(deleted, id)
		}
	}
	var err error
	if len(marked) > 0 {
		err = j.storage.Write(changed, deleted)
	}
	if err != nil {
		j.mu.Lock()
		for id, withTask := range marked {
			j.marked[id] = j.marked[id] || withTask
		}
		j.mu.Unlock()
	}
	for _, done := range waiting {
		done <- err
	}
	return err
}
