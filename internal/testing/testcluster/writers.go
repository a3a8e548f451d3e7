package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/internal/testing/linear"
	"skep/model"
)

// Writers is a group of clients that each read and update configs a few times per second and record
// the results.
type Writers struct {
	c       *Cluster
	History *linear.History
	stop    context.CancelFunc
	group   sync.WaitGroup

	mu       sync.Mutex
	acked    time.Time
	changed  chan struct{}
	failures map[failure]int
}

// failure is an error message and whether it was marked as safe to retry.
type failure struct {
	text    string
	advised bool
}

// WriteGap is the maximum time between acknowledged writes while a quorum is connected, excluding
// split votes.
const WriteGap = 3 * time.Second

// writeLimit is the timeout for one request.
const writeLimit = 5 * time.Second

// Writers starts n clients, spread across the machines, that share n/2 objects.
func (c *Cluster) Writers(n int, machines ...string) *Writers {
	c.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	w := &Writers{c: c, History: &linear.History{}, stop: stop, changed: make(chan struct{}), failures: make(map[failure]int)}
	c.histories = append(c.histories, w)
	prefix := fmt.Sprintf("writers%d-", len(c.histories))
	for i := range n {
		at := c.Machine(machines[i%len(machines)])
		client := &linear.Client{
			ID: i, History: w.History, Keys: keys(prefix, max(1, n/2)), Rand: rand.New(rand.NewPCG(c.seed, uint64(1000+i))),
		}
		w.group.Go(func() {
			for ctx.Err() == nil {
				call, cancel := context.WithTimeout(ctx, writeLimit)
				wrote, err := client.Step(call, api.NewControlClient(at.client))
				cancel()
				w.note(wrote, err)
				// Shorter pauses make the tests a third slower without finding more bugs.
				pause := time.Duration(50+client.Rand.IntN(250)) * time.Millisecond
				timer := time.NewTimer(pause)
				select {
				case <-timer.C:
				case <-ctx.Done():
					timer.Stop()
				}
			}
		})
	}
	return w
}

func keys(prefix string, n int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = fmt.Sprintf("%s%d", prefix, i)
	}
	return out
}

func (w *Writers) note(wrote bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		_, advised := model.RetryAfter(err)
		w.failures[failure{err.Error(), advised}]++
	}
	if wrote {
		w.acked = time.Now()
		close(w.changed)
		w.changed = make(chan struct{})
	}
}

// Next waits up to limit, excluding split votes, for the next acknowledged write and returns the time waited.
func (w *Writers) Next(limit time.Duration) time.Duration {
	w.c.t.Helper()
	w.mu.Lock()
	changed := w.changed
	w.mu.Unlock()
	begun := time.Now()
	for left := limit; left > 0; left = limit - w.c.Since(begun) {
		select {
		case <-changed:
			took := time.Since(begun)
			w.c.Logf("the next write is acknowledged after %v", took)
			return took
		case <-time.After(left):
		}
	}
	w.c.t.Fatalf("no write was acknowledged within %v: %s; errors: %v", limit, w.c.states(), w.Failures())
	return 0
}

// Failures returns the distinct errors that the writers received.
func (w *Writers) Failures() []string {
	return append(w.failed(true), w.Unadvised()...)
}

// Unadvised returns the errors that were not marked as safe to retry.
func (w *Writers) Unadvised() []string { return w.failed(false) }

func (w *Writers) failed(advised bool) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for f, n := range w.failures {
		if f.advised == advised {
			out = append(out, fmt.Sprintf("%d× %s", n, f.text))
		}
	}
	slices.Sort(out)
	return out
}

// Stop stops the writers and waits for them.
func (w *Writers) Stop() {
	w.stop()
	w.group.Wait()
}
