package transfer

import (
	"sync"
	"time"
)

// Progress is what only the leader knows about the phase of an operation.
type Progress struct {
	// Waiting says what the work waits for, or why its latest attempt failed.
	Waiting string
	// PassBegan and DoneBytes describe the current pass over the data.
	PassBegan time.Time
	DoneBytes uint64
	// AdvancedAt is when a node last reported progress.
	AdvancedAt time.Time

	phase    string
	attempts int
}

// Tracker holds the progress of operations. The zero value is ready for use.
type Tracker struct {
	mu      sync.Mutex
	running map[string]Progress // by operation ID
}

// Get returns the progress of a phase, which is zero if its work has not begun.
func (t *Tracker) Get(id, phase string) Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.running[id]; p.phase == phase {
		return p
	}
	return Progress{}
}

// Note changes the progress of a phase.
func (t *Tracker) Note(id, phase string, change func(*Progress)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.running[id]
	if p.phase != phase {
		p = Progress{phase: phase}
	}
	change(&p)
	if t.running == nil {
		t.running = map[string]Progress{}
	}
	t.running[id] = p
}

// failed notes a failed attempt at a phase, and returns how many there have been.
func (t *Tracker) failed(id, phase string, failure error) (attempts int) {
	t.Note(id, phase, func(p *Progress) {
		p.Waiting = failure.Error()
		p.attempts++
		attempts = p.attempts
	})
	return attempts
}

func (t *Tracker) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, id)
}
