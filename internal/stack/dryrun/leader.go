package dryrun

import (
	"fmt"
	"math/rand/v2"
	"time"

	"skep/internal/data/claims"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop"
)

// Leader is a simulated, newly elected leader. It is not safe for concurrent use.
type Leader struct {
	// Store is the fork that the loops write to.
	Store *store.Store

	runner  *loop.Runner
	now     time.Time
	created int
}

// NewLeader forks from at the time now. The caller must call Close.
func NewLeader(from *store.Snapshot, now time.Time) *Leader {
	l := &Leader{now: now}
	l.Store = store.NewFork(from, store.Config{Now: l.tick, HistoryEntries: 1})
	claims.AssumeAnswers(l.Store)
	l.runner = loop.NewRunner(loop.Config{
		Store: l.Store,
		// These loops decide what runs where. The others clean up or act outside the store.
		Loops: []loop.Any{orchestrator.Loop(), allocator.Loop(), scheduler.Loop()},
		NewID: func() string {
			l.created++
			return fmt.Sprintf("planned-%d-%09d", from.Version(), l.created)
		},
		Rand: rand.New(rand.NewPCG(1, 1)),
	})
	return l
}

// tick gives every transaction a time of its own, because tasks are ordered by their creation.
func (l *Leader) tick() time.Time {
	l.now = l.now.Add(time.Microsecond)
	return l.now
}

// Step runs the loops for one transaction. If they are not busy, next is when they have work
// again, or zero. See loop.Runner.Step for the errors.
func (l *Leader) Step() (next time.Time, busy bool, err error) { return l.runner.Step(l.now) }

// AdvanceTo moves the clock forward to t, unless it is past t.
func (l *Leader) AdvanceTo(t time.Time) {
	if t.After(l.now) {
		l.now = t
	}
}

// Created returns the number of objects that the loops have created.
func (l *Leader) Created() int { return l.created }

// Close releases the loops.
func (l *Leader) Close() { l.runner.Close() }
