package deploy

import "slices"

// retryGuests repairs the guests that still fail in the network of a spared owner, once an undo has nothing else left to
// try. Each first gets a last try with everything else undone, because an earlier failure keeps its update paused. If it
// fails again, the undo reverts the owner after all, and restarts the guest once more.
func (r *Run) retryGuests() {
	var down, owners []*service
	var names []string
	for _, s := range r.services {
		if s.state() == stateFailing && r.sparedOwnerOf(s) != nil {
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
	for _, s := range down {
		if s.Retried {
			owners = append(owners, r.sparedOwnerOf(s))
		}
		r.scheduleRestart(s)
	}
	for _, owner := range owners {
		owner.stopSparing()
	}
}

// sparedOwnerOf returns the service that an undo spares, and in whose network s used to work, or nil.
func (r *Run) sparedOwnerOf(s *service) *service {
	for _, owner := range r.services {
		if owner.state() == stateSpared && WorkingGuests(owner.DeployedService)[s.Name] != "" {
			return owner
		}
	}
	return nil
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
	return r.mayMatter(s, r.order.WithDependencies(guests))
}
