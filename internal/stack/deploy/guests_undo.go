package deploy

import (
	"maps"
	"slices"
)

// This file repairs the guests that fail during an undo. Once nothing else may help, it takes these steps in order:
//
//  1. It removes the services that the deploy has added, because one may hold a guest's port.
//  2. Once those have stopped, each guest gets a last try. It needs a restart, because a failure has paused its update.
//  3. If a guest fails again and its owner is spared, the undo reverts the owner's group, and restarts the guest once more.

// retryGuests schedules the restarts of steps 2 and 3.
func (r *Run) retryGuests() {
	var down, owners []*service
	var names []string
	for _, s := range r.services {
		if s.state() == stateFailing && r.repairableOwnerOf(s) != nil {
			down = append(down, s)
			names = append(names, s.Name)
		}
	}
	if len(down) == 0 || r.expired() {
		return
	}
	if r.any(func(s *service) bool { return r.mayStillHelp(s, names) }) {
		return
	}
	if slices.ContainsFunc(down, func(s *service) bool { return r.groupStillStarts(r.repairableOwnerOf(s)) }) {
		return
	}
	for _, s := range down {
		if s.Retried {
			owners = append(owners, r.repairableOwnerOf(s))
		}
		s.scheduleRestart()
	}
	for _, owner := range owners {
		for _, member := range r.sparedWith(owner) {
			member.stopSparing()
		}
	}
}

// repairableOwnerOf returns the service in whose network s used to work, if an undo has a step left for s. Otherwise it
// returns nil.
func (r *Run) repairableOwnerOf(s *service) *service {
	if !r.isUndo() {
		return nil
	}
	removesServices := len(r.record.Unpruned) > 0 || r.record.PrunedAt != nil
	for _, owner := range r.services {
		if WorkingGuests(owner.DeployedService)[s.Name] == "" {
			continue
		}
		if owner.state() == stateSpared && !owner.keptForData() {
			return owner
		}
		if removesServices && !s.Retried {
			return owner
		}
	}
	return nil
}

func (s *service) awaitsRestart() bool { return s.Retried && s.state().unwritten() }

// prunesBeforeRestart reports whether step 1 is due.
func (r *Run) prunesBeforeRestart() bool {
	if len(r.record.Unpruned) == 0 || r.record.PrunedAt != nil {
		return false
	}
	return r.any((*service).awaitsRestart)
}

// blockRestarts blocks the restart of a guest for as long as a removed service runs in its network.
func (r *Run) blockRestarts() {
	if r.expired() {
		return // an undo writes every service in the end
	}
	for _, s := range r.services {
		if !s.awaitsRestart() {
			continue
		}
		if leaver := r.leaverOf(s.ownerName()); leaver != "" {
			s.block(leaver, r.now)
		}
	}
}

// leaverOf returns a removed service that still runs in the network of an owner, or "".
func (r *Run) leaverOf(ownerName string) string {
	if ownerName == "" {
		return "" // the undo gives the guest a network of its own
	}
	for _, name := range slices.Sorted(maps.Keys(r.stopping)) {
		if r.stopping[name].LeavesNetworkOf == ownerName {
			return name
		}
	}
	return ""
}

// mayStillHelp reports whether s is on its way back, which may be all that the named guests need.
func (r *Run) mayStillHelp(s *service, guests []string) bool {
	if r.mayWrite(s) {
		return true
	}
	if !s.state().progresses() || s.failure != nil {
		return false
	}
	if slices.ContainsFunc(r.behind(s.Name), func(name string) bool { return slices.Contains(guests, name) }) {
		return false // it waits for them
	}
	return r.worthWaitingFor(s, r.order.WithDependencies(guests))
}
