package deploy

import (
	"cmp"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
)

// A guest is a service that uses the network of another, its owner. The manual calls it a client. It restarts with its
// owner, so the owner's change works only if the guest does.
//
// guests_expected.go chooses the guests that have to work, this file makes a deploy wait for them, and guests_undo.go
// repairs them in an undo.

// guest is an unchanged guest that a deploy watches on behalf of its owner. The deploy's files need not include it.
type guest struct {
	name, id        string
	waiter          *converge.Waiter
	failing, atWork bool
}

// guestsOf returns the working guests of an owner, except for those that the run changes and watches in their own right.
func (r *Run) guestsOf(owner *service) (guests []*guest) {
	working := WorkingGuests(owner.DeployedService)
	if r.writesAll() || len(working) == 0 {
		return nil
	}
	touched, stable := Touched(r.record), r.record.Options.GetStable().AsDuration()
	for _, name := range slices.Sorted(maps.Keys(working)) {
		if !touched[name] {
			spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: name}}
			guests = append(guests, &guest{name: name, id: working[name], waiter: converge.NewWaiter(spec, true, stable)})
		}
	}
	return guests
}

// observeGuests makes an owner that has converged wait for its guests, and fail with the first that fails.
func (r *Run) observeGuests(owner *service, statuses map[string]*skep.ServiceConvergence) {
	owner.awaitedGuest = nil
	if owner.status.GetDesired() == 0 {
		return // it was removed or scaled to zero, so they cannot work
	}
	for _, g := range owner.guests {
		status, exists := statuses[g.id]
		if !exists {
			continue
		}
		progress, failure := g.waiter.Step(r.now, status)
		g.failing = failure != nil
		if !owner.progress.Reached {
			owner.noteEarlyExit(g, status.FailedTaskId)
			continue
		}
		if progress.Reached {
			continue
		}
		owner.awaitedGuest = status
		owner.progress.Text = "waits for " + g.name + ", which uses its network: " + cmp.Or(progress.Text, status.Reason)
		if g.failing && !r.hasAnotherTry(owner, g, status) {
			owner.failure = failure
			return
		}
	}
}

// noteEarlyExit stores the task of a guest that failed last before s had converged. It may only have lacked a tunnel.
func (s *service) noteEarlyExit(g *guest, taskID string) {
	if taskID == "" {
		return
	}
	if s.EarlyExits == nil {
		s.EarlyExits = map[string]string{}
	}
	s.EarlyExits[g.name] = taskID
}

// hasAnotherTry reports whether a failing guest has yet to start with all that it depends on.
func (r *Run) hasAnotherTry(owner *service, g *guest, status *skep.ServiceConvergence) bool {
	if s := r.byName[g.name]; s != nil {
		if s.state().unwritten() || s.state() == stateExitedEarly {
			return true // the run is going to write it
		}
	}
	if status.GivenUp > 0 {
		return false // nothing restarts it
	}
	return status.FailedTaskId != "" && status.FailedTaskId == owner.EarlyExits[g.name]
}
