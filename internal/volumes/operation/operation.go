package operation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// checkInterval is how soon work stops after its operation was given up.
const checkInterval = 200 * time.Millisecond

// MachineOf returns the machine of an endpoint, and why it can take no part in an operation, if so.
func MachineOf(s *store.Snapshot, e *skep.MoveEndpoint) (pair.Machine, error) {
	n, exists := s.Nodes.Get(e.GetNodeId())
	if !exists {
		return pair.Machine{}, fmt.Errorf("node %s was removed", e.GetHostname())
	}
	switch m := pair.MachineOf(s.Nodes.Get, n); {
	case model.NodeLost(m.Engine):
		return m, fmt.Errorf("node %s is down", e.Hostname)
	case !m.Paired():
		return m, fmt.Errorf("node %s is not a Docker Engine with swarmd: "+
			"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'", e.Hostname)
	case model.NodeLost(m.Swarmd):
		return m, fmt.Errorf("swarmd on node %s is down", e.Hostname)
	default:
		return m, nil
	}
}

// While returns a context that ends once wanted is false for the state of the swarm. The caller must call stop.
func While(ctx context.Context, st *store.Store, wanted func(*store.Snapshot) bool) (_ context.Context, stop func()) {
	var watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	watcher.Go(func() {
		defer cancel()
		for ctx.Err() == nil && wanted(st.Read()) {
			select {
			case <-time.After(checkInterval):
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}

// Deadlines checks the time limits of phases during one call of a loop.
type Deadlines struct {
	Now time.Time
	// Next is the earliest checked deadline that has not passed, or zero. The loop must wake then.
	Next time.Time
}

// Expired reports whether a phase that began at since has lasted for limit.
func (d *Deadlines) Expired(since time.Time, limit time.Duration) bool {
	end := since.Add(limit)
	if end.After(d.Now) && (d.Next.IsZero() || end.Before(d.Next)) {
		d.Next = end
	}
	return !end.After(d.Now)
}

// FailTimeout is how long the tasks may fail on their moved or restored data, as while a service that they need starts.
const FailTimeout = time.Minute

// probation is how long a task must run on its moved or restored data. One that cannot use the data is reported as
// running too, until it exits.
const probation = 5 * time.Second

// Lasted reports whether a task that began to run at since has done so for long enough to count as started.
func (d *Deadlines) Lasted(since time.Time) bool { return d.Expired(since, probation) }
