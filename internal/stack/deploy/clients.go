package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/workload/converge"
	"skep/store"
)

// client is an unchanged service that uses the network of a changed one, its owner. It restarts with the owner, so the
// owner's change works only if the client does. The deploy's files need not include it.
type client struct {
	id              string
	waiter          *converge.Waiter
	failing, atWork bool
}

// ExpectClient decides whether v, which uses the network of the named service, has to work after the new deploy d.
// earlier holds the other deploys of the stack, oldest first.
func ExpectClient(d *skep.StackDeploy, earlier []*skep.StackDeploy, ownerName string, v *api.Service, status *skep.ServiceConvergence) {
	owner, name := ServiceOf(d, ownerName), store.NameOf(v)
	if owner == nil {
		return
	}
	owed, interrupted := owes(earlier, ownerName, v)
	down := status.State != skep.ServiceConvergence_CONVERGED
	works := !down && status.Running > 0
	touched := Touched(d)
	leftDown := down && ServiceOf(d, name) == nil && !touched[name] && d.Operation == skep.StackDeploy_DEPLOY
	// A retry must not turn a failure into a success. A change may be the repair, which must not be undone.
	retries := owed && leftDown && len(touched) == 0
	restarts := interrupted && (status.GivenUp == 0 || !leftDown)
	switch {
	case owner.Changed && (works || restarts), retries:
		if owner.WorkingClients == nil {
			owner.WorkingClients = map[string]string{}
		}
		owner.WorkingClients[name] = v.Id
	case leftDown && (owner.Changed || owed):
		d.Warnings = append(d.Warnings, fmt.Sprintf("this deploy does not wait for service %s, which uses the network of %s "+
			"and was not ready before; see 'swarmctl service explain %[1]s'", name, ownerName))
	}
}

// owes reports whether a deploy has waited for the client v since the last one that succeeded for its owner, and
// whether that was a change which a newer deploy has cut short.
func owes(earlier []*skep.StackDeploy, ownerName string, v *api.Service) (owed, interrupted bool) {
	latest := true
	for _, d := range slices.Backward(earlier) {
		switch owner := ServiceOf(d, ownerName); {
		case owner == nil:
		case d.Outcome == skep.StackDeploy_SUCCEEDED:
			return false, false
		case owner.WorkingClients[store.NameOf(v)] == v.Id:
			cutShort := d.Phase != skep.StackDeploy_ENDED || d.Outcome == skep.StackDeploy_SUPERSEDED
			return true, latest && owner.Changed && cutShort
		default:
			latest = false
		}
	}
	return false, false
}

// clientsOf returns the working clients of an owner, except for those that the run writes itself.
func (r *Run) clientsOf(owner *skep.DeployedService) (clients []*client) {
	if r.writesAll() || len(owner.WorkingClients) == 0 {
		return nil
	}
	touched, stable := Touched(r.record), r.record.Options.GetStable().AsDuration()
	for _, name := range slices.Sorted(maps.Keys(owner.WorkingClients)) {
		if !touched[name] {
			spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: name}}
			clients = append(clients, &client{id: owner.WorkingClients[name], waiter: converge.NewWaiter(spec, true, stable)})
		}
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
			r.noteEarlyExit(owner, c, status.FailedTaskId)
			continue
		}
		if progress.Reached {
			continue
		}
		owner.awaitedClient = status
		owner.progress.Text = "waits for " + c.waiter.Name + ", which uses its network: " + cmp.Or(progress.Text, status.Reason)
		if c.failing && !r.hasAnotherTry(owner, c, status) {
			return failure
		}
	}
	return nil
}

// noteEarlyExit stores the task that failed last before the owner had converged. It may only have lacked a tunnel.
func (r *Run) noteEarlyExit(owner *service, c *client, taskID string) {
	if taskID == "" || taskID == owner.EarlyExits[c.waiter.Name] {
		return
	}
	if owner.EarlyExits == nil {
		owner.EarlyExits = map[string]string{}
	}
	owner.EarlyExits[c.waiter.Name], r.unsaved = taskID, true
}

// hasAnotherTry reports whether a failing client has yet to start with all that it depends on.
func (r *Run) hasAnotherTry(owner *service, c *client, status *skep.ServiceConvergence) bool {
	if s := r.byName[c.waiter.Name]; s != nil && !s.Failed && (s.ExitedEarly || !s.Written) {
		return true
	}
	earlyExit := owner.EarlyExits[c.waiter.Name]
	return earlyExit != "" && earlyExit == status.FailedTaskId && status.GivenUp == 0
}

// sparedOwnerOf returns the service that an undo spares, and in whose network s used to work, or nil.
func (r *Run) sparedOwnerOf(s *service) *service {
	for _, owner := range r.services {
		if owner.Spared && owner.WorkingClients[s.Name] != "" && s.status != nil {
			return owner
		}
	}
	return nil
}

// revertOwners lets an undo write a spared owner after all, if its client still fails when nothing else is left to try.
// The clients that are down are then written again, which restarts them.
func (r *Run) revertOwners(now time.Time) {
	var down, owners []*service
	for _, s := range r.services {
		if s.failing && !s.Failed && !s.ExitedEarly && r.sparedOwnerOf(s) != nil {
			down = append(down, s)
		}
	}
	mayStillHelp := func(s *service) bool {
		starts := s.watched() && !s.done() && !s.failing && !s.stalled()
		needsClient := slices.ContainsFunc(down, func(c *service) bool { return slices.Contains(r.behind(s.Name), c.Name) })
		return (starts || s.predecessor != "") && !needsClient
	}
	if len(down) == 0 || r.expired(now) || len(r.ready(now)) > 0 || r.any(mayStillHelp) {
		return
	}
	for _, s := range down {
		// It first gets a start with everything else undone, because an earlier failure keeps its update paused.
		if s.Retried {
			owners = append(owners, r.sparedOwnerOf(s))
		}
		s.Written, s.Id, s.waiter, s.NeedsRoom = false, "", nil, len(r.record.Unpruned) > 0
		s.Rerun, s.Retried, r.unsaved = true, true, true
	}
	for _, owner := range owners {
		owner.Spared = false
	}
}
