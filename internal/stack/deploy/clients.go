package deploy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/workload/converge"
)

// client is an unchanged service that uses the network of a changed one, its owner. It restarts with the owner, so the
// owner's change works only if the client does. The deploy's files need not include it.
type client struct {
	id     string
	waiter *converge.Waiter
	// earlyExit is the task that failed last before the owner had converged. It may only have lacked a tunnel.
	earlyExit       string
	failing, atWork bool
}

func clientsOf(owner *skep.DeployedService, stable time.Duration) (clients []*client) {
	for _, name := range slices.Sorted(maps.Keys(owner.WorkingClients)) {
		spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: name}}
		clients = append(clients, &client{id: owner.WorkingClients[name], waiter: converge.NewWaiter(spec, true, stable)})
	}
	return clients
}

// observeClients returns the first failure of a client whose owner has converged, or nil.
func (r *Run) observeClients(owner *service, now time.Time, statuses map[string]*skep.ServiceConvergence) *converge.Failure {
	owner.awaitedClient = nil
	for _, c := range owner.clients {
		status, exists := statuses[c.id]
		if !exists || owner.status.GetDesired() == 0 {
			continue
		}
		progress, failure := c.waiter.Step(now, status)
		c.failing = failure != nil
		if !owner.progress.Reached {
			c.earlyExit = status.FailedTaskId
			continue
		}
		if progress.Reached {
			continue
		}
		owner.awaitedClient = status
		owner.progress.Text = "waits for " + c.waiter.Name + ", which uses its network: " + cmp.Or(progress.Text, status.Reason)
		if c.failing && !r.hasAnotherTry(c, status) {
			return failure
		}
	}
	return nil
}

// hasAnotherTry reports whether a failing client has yet to start with all that it depends on.
func (r *Run) hasAnotherTry(c *client, status *skep.ServiceConvergence) bool {
	if s := r.byName[c.waiter.Name]; s != nil && !s.Failed && (s.ExitedEarly || !s.Written) {
		return true
	}
	return c.earlyExit != "" && c.earlyExit == status.FailedTaskId && status.GivenUp == 0
}
