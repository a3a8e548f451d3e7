package testcluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/testing/election"
	"skep/internal/testing/memnet"
)

const (
	// SeedVariable is the environment variable that selects a single seed.
	SeedVariable = "SKEP_SEED"
	// SeedsVariable multiplies the number of seeds.
	SeedsVariable = "SKEP_SEEDS"
	// awaitTimeout is the default timeout for waiting on a condition.
	awaitTimeout = time.Minute
	// poll is the polling interval.
	poll = 20 * time.Millisecond
	// voterDelay is the maximum time for a caught-up learner to become a voter. The control API does not
	// distinguish the two.
	voterDelay = time.Second
	// callLimit is the timeout for the harness's own requests.
	callLimit = 10 * time.Second
)

// Cluster is a simulated swarm. Call its methods from the test goroutine; they fail the test on error.
type Cluster struct {
	// Net connects the machines. Use it to inject network faults.
	Net *memnet.Net
	// Rand is derived from the seed.
	Rand *rand.Rand
	// Plugins are reported by the machines created from now on, in addition to their runtimes.
	Plugins []*api.PluginDescription
	// EngineVersion is reported by the machines started from now on.
	EngineVersion string

	t         *testing.T
	seed      uint64
	eventLog  *eventLog
	clock     election.Clock
	machines  map[string]*Machine
	names     []string // in creation order
	processes sync.WaitGroup
	histories []*Writers
	observers []*observer
	unchecked bool
}

// Run calls f with an empty cluster in a synctest bubble, then checks the invariants.
func Run(t *testing.T, seed uint64, f func(c *Cluster)) {
	t.Helper()
	name := t.Name()
	var c *Cluster
	again := func() string {
		return fmt.Sprintf("seed %d does not determine election timeouts or goroutine scheduling, so keep this log; "+
			"to try the seed again in this test's package: %s=%d go test -count 100 -failfast -run '^%s$'\n%s",
			seed, SeedVariable, seed, strings.ReplaceAll(name, "/", "$/^"), c.eventLog)
	}
	synctest.Test(t, func(t *testing.T) {
		c = &Cluster{
			Net: memnet.New(seed), Rand: rand.New(rand.NewPCG(seed, 1)),
			t: t, seed: seed, eventLog: &eventLog{begun: time.Now()}, machines: make(map[string]*Machine),
		}
		c.Net.SetLinks(memnet.Link{Latency: 500 * time.Microsecond, Jitter: 500 * time.Microsecond})
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(again())
			}
		})
		t.Cleanup(c.end)
		f(c)
		c.check()
	})
	// Check outside the bubble, so that the timeout uses real time.
	for _, w := range c.histories {
		if err := w.History.Linearizable(checkLimit); err != nil && !t.Failed() {
			t.Errorf("I2: the control API is linearizable: %v\n%s", err, again())
		}
	}
}

// Seeds runs f as a subtest for each seed from 1 to n, subject to SKEP_SEED and SKEP_SEEDS. Under the
// race detector, which is five times slower, n is 1.
func Seeds(t *testing.T, n int, f func(c *Cluster)) {
	t.Helper()
	if raceEnabled {
		n = 1
	}
	if text := os.Getenv(SeedsVariable); text != "" {
		times, err := strconv.Atoi(text)
		if err != nil || times < 1 {
			t.Fatalf("%s=%q is not a positive integer", SeedsVariable, text)
		}
		n *= times
	}
	first, last := uint64(1), uint64(n)
	if text := os.Getenv(SeedVariable); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", SeedVariable, err)
		}
		first, last = seed, seed
	}
	for seed := first; seed <= last; seed++ {
		if first == last {
			Run(t, seed, f)
			return
		}
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { Run(t, seed, f) })
	}
}

// end stops everything. synctest reports any goroutine that is left.
func (c *Cluster) end() {
	c.Net.Heal()
	for _, w := range c.histories {
		w.Stop()
	}
	for _, w := range c.observers {
		w.stop()
	}
	for _, name := range c.names {
		m := c.machines[name]
		m.mu.Lock()
		if m.run != nil {
			m.run.cancel()
		}
		m.mu.Unlock()
	}
	c.processes.Wait()
	for _, m := range c.machines {
		_ = m.client.Close()
	}
	synctest.Wait()
	if open := c.Net.Open(); open != 0 && !c.t.Failed() {
		c.t.Errorf("%d connection endpoints leaked", open)
	}
}

// Logf adds a line to the event log, which is printed on failure.
func (c *Cluster) Logf(format string, args ...any) { c.eventLog.add(fmt.Sprintf(format, args...)) }

// T returns the bubble's testing.T.
func (c *Cluster) T() *testing.T { return c.t }

// Machine returns a machine by name.
func (c *Cluster) Machine(name string) *Machine {
	c.t.Helper()
	m := c.machines[name]
	if m == nil {
		c.t.Fatalf("unknown machine %s", name)
	}
	return m
}

// Names returns all machine names in creation order.
func (c *Cluster) Names() []string { return append([]string(nil), c.names...) }

// Others returns all machine names except the given ones.
func (c *Cluster) Others(except ...string) []string {
	var out []string
next:
	for _, name := range c.names {
		for _, b := range except {
			if name == b {
				continue next
			}
		}
		out = append(out, name)
	}
	return out
}
