package looptest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// TB is the subset of testing.TB that a Cluster uses. rapid.T also implements it.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Cluster is a store, a runner over it, and a clock.
type Cluster struct {
	Store  *store.Store
	Runner *loop.Runner

	now  time.Time
	next time.Time // wake
	ids  int
	term uint64
}

// New makes an empty cluster with these loops, in this order.
func New(loops ...loop.Any) *Cluster {
	c := &Cluster{now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), term: 1}
	c.Store = store.NewLocal(store.Config{Now: c.tick, Freeze: true})
	c.Runner = loop.NewRunner(loop.Config{
		Store: c.Store,
		Loops: loops,
		NewID: func() string { c.ids++; return "t" + strconv.Itoa(c.ids) },
		Rand:  rand.New(rand.NewPCG(1, 1)),
		Now:   c.Now,
		Check: WriteRules,
	})
	return c
}

// tick is the store's clock. It gives every transaction a distinct time.
func (c *Cluster) tick() time.Time {
	c.now = c.now.Add(time.Nanosecond)
	return c.now
}

// Now is the cluster's clock.
func (c *Cluster) Now() time.Time { return c.now }

// Wait moves the clock. It plans nothing.
func (c *Cluster) Wait(d time.Duration) { c.now = c.now.Add(d) }

// Settle steps until no key is dirty. It returns the next wake-up time, or zero.
func (c *Cluster) Settle(tb TB) time.Time {
	tb.Helper()
	for range 10_000 {
		next, busy, err := c.Runner.Step(c.now)
		if err != nil {
			tb.Fatalf("step: %v", err)
		}
		if !busy && (next.IsZero() || next.After(c.now)) {
			c.next = next
			return next
		}
	}
	tb.Fatalf("the loops do not settle")
	return time.Time{}
}

// Lead simulates a leader change: views are rebuilt and every key is dirty.
func (c *Cluster) Lead() {
	c.term++
	c.Store.Follow()
	c.Store.Lead(c.term)
}

// Do runs a transaction.
func (c *Cluster) Do(tb TB, f func(tx *store.Tx) error) {
	tb.Helper()
	if _, err := c.Store.Propose(f); err != nil {
		tb.Fatalf("%v", err)
	}
}

// Report sets the observed state of a task, as its agent would.
func (c *Cluster) Report(tb TB, id string, state api.TaskState) {
	tb.Helper()
	c.report(tb, id, state, "")
}

func (c *Cluster) report(tb TB, id string, state api.TaskState, cause string) {
	tb.Helper()
	c.Do(tb, func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(id)
		if !ok {
			return fmt.Errorf("unknown task %s", id)
		}
		t = model.Shallow(t)
		t.Status = &api.TaskStatus{State: state, Err: cause, Timestamp: timestamppb.New(c.now), AppliedAt: timestamppb.New(c.now)}
		return tx.Update(t)
	})
}

// Tasks returns all tasks by service, slot and age.
func (c *Cluster) Tasks() []*api.Task {
	s := c.Store.Read()
	tasks := slices.Collect(s.Tasks.All())
	slices.SortFunc(tasks, func(a, b *api.Task) int {
		return cmp.Or(strings.Compare(a.GetServiceId(), b.GetServiceId()), cmp.Compare(a.GetSlot(), b.GetSlot()),
			a.GetMeta().GetCreatedAt().AsTime().Compare(b.GetMeta().GetCreatedAt().AsTime()),
			cmp.Compare(len(a.GetId()), len(b.GetId())), strings.Compare(a.GetId(), b.GetId()))
	})
	return tasks
}
