package store

import "slices"

// Observer follows the proposed head on the leader. Calls are sequential and usually
// hold the store's lock, so they must not block or call the store.
type Observer interface {
	// Changed reports a transaction's writes.
	Changed([]Change)
	// Reset replaces the observer's state. It is called initially, on becoming leader, and
	// when in-flight transactions are lost.
	Reset(*Snapshot)
}

// observation is an observer and its backlog while it catches up.
type observation struct {
	Observer
	behind     bool
	needsReset bool
	missed     []Change
}

// maxLockedBacklog is the largest backlog delivered under the store's lock.
const maxLockedBacklog = 256

// Observe calls o.Reset with the proposed head, then reports changes until stop is
// called. The initial Reset does not block writers.
func (s *Store) Observe(o Observer) (stop func()) {
	ob := &observation{Observer: o, behind: true, needsReset: true}
	s.mu.Lock()
	s.observers = append(s.observers, ob)
	s.mu.Unlock()
	for s.catchUp(ob) {
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.observers = slices.DeleteFunc(s.observers, func(x *observation) bool { return x == ob })
	}
}

// catchUp delivers ob's backlog. It returns false once ob is up to date.
func (s *Store) catchUp(ob *observation) bool {
	s.mu.Lock()
	head, reset, missed := s.proposedHead(), ob.needsReset, ob.missed
	ob.needsReset, ob.missed = false, nil
	if !reset && len(missed) <= maxLockedBacklog {
		defer s.mu.Unlock()
		ob.behind = false
		if len(missed) > 0 {
			ob.Changed(missed)
		}
		return false
	}
	s.mu.Unlock()
	if reset {
		ob.Reset(head)
	} else {
		ob.Changed(missed)
	}
	return true
}

func (s *Store) notifyObservers(changes []Change, silent []Observer) {
	if !s.leading {
		return
	}
	for _, o := range s.observers {
		switch {
		case o.behind:
			o.missed = append(o.missed, changes...)
		case !slices.Contains(silent, o.Observer):
			o.Changed(changes)
		}
	}
}

// scheduleReset marks observers for a reset. The caller must run catchUp for those
// returned.
func (s *Store) scheduleReset(observers []Observer) (behind []*observation) {
	for _, ob := range s.observers {
		if !slices.Contains(observers, ob.Observer) {
			continue
		}
		if !ob.behind { // otherwise another goroutine is running catchUp
			behind = append(behind, ob)
		}
		ob.behind, ob.needsReset, ob.missed = true, true, nil
	}
	return behind
}

func (s *Store) resetAll() {
	if !s.leading { // observers are idle on followers
		return
	}
	for _, o := range s.observers {
		if o.behind {
			o.needsReset, o.missed = true, nil
			continue
		}
		o.Reset(s.proposedHead())
	}
}
