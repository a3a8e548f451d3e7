package fake

import (
	"sync"
	"time"

	"skep/api"
)

type phase uint8

const (
	assigned phase = iota
	prepared
	started
	ended
)

// task is the state of one simulated task.
type task struct {
	script Script
	pid    int32
	ports  *api.PortStatus

	mu        sync.Mutex
	phase     phase
	startedAt time.Time
	exitCode  int
	err       error
	begun     chan struct{} // closed on start
	done      chan struct{} // created on start, closed on exit
}

func (t *task) running() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phase == started
}

func (t *task) prepare() (already bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase >= prepared {
		return true
	}
	t.phase = prepared
	return false
}

func (t *task) isPrepared() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phase >= prepared
}

func (t *task) start(now time.Time) (already bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase >= started {
		return true
	}
	t.phase, t.startedAt, t.done = started, now, make(chan struct{})
	close(t.begun)
	return false
}

func (t *task) isStarted() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phase >= started
}

// end marks the task as exited and reports whether it was running.
func (t *task) end(exitCode int, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.phase != started {
		return false
	}
	t.phase, t.exitCode, t.err = ended, exitCode, err
	close(t.done)
	return true
}
