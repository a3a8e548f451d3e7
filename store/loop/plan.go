package loop

import (
	"time"

	"skep/store"
)

// Plan collects the output of a loop's plan function.
type Plan[K comparable] struct {
	step  *step
	m     *keyed[K]
	again []K
}

// Create adds an object. The store takes ownership of it.
func (p *Plan[K]) Create(o store.Object) { p.step.create(o) }

// Update writes a changed copy of an object that was read from the snapshot.
func (p *Plan[K]) Update(o store.Object) { p.step.update(o) }

// Delete removes an object.
func (p *Plan[K]) Delete(o store.Object) { p.step.remove(o) }

// Full reports whether the loop has used its write budget for this step. Pass unfinished keys to Again.
func (p *Plan[K]) Full() bool { return p.step.full() }

// Left returns how many writes the loop may still make in this step.
func (p *Plan[K]) Left() int {
	if p.step.full() {
		return 0
	}
	return p.step.left
}

// Again requeues keys. If a write of this call was skipped, they are delayed by a few seconds to avoid
// a busy loop.
func (p *Plan[K]) Again(keys ...K) { p.again = append(p.again, keys...) }

// WakeAt marks k dirty at the given time, unless it is planned earlier. The time is converted to a
// delay, so later wall clock changes do not affect it.
func (p *Plan[K]) WakeAt(k K, at time.Time) {
	now := p.step.r.env.Now
	p.m.wakes.set(k, now.Add(at.Sub(now))) // keeps the monotonic reading of now
}

// Effect schedules e to run after this step commits.
func (p *Plan[K]) Effect(e Effect) { p.step.effects = append(p.step.effects, e) }
