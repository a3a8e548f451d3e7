package store

import "slices"

// Observer follows the proposed head while this manager leads. It is called in order, never by two
// at once, and under the store's lock once it has caught up: it must neither wait nor call the store.
type Observer interface {
	// Changed tells what a transaction wrote.
	Changed([]Change)
	// Reset tells to start again from a state: the first, one after leadership
	// began, or one after transactions in flight were lost.
	Reset(*Snapshot)
}

// observation is an observer, and what it has missed while it catches up.
type observation struct {
	Observer
	behind bool
	anew   bool // the state became another one
	missed []Change
}

// catchUpWith is how many changes an observer that catches up takes under the store's lock.
const catchUpWith = 256

// Observe calls o.Reset with the current head, and o from then on until stop. Writes go on
// while o makes itself what it needs of a large state.
func (s *Store) Observe(o Observer) (stop func()) {
	ob := &observation{Observer: o, behind: true, anew: true}
	s.mu.Lock()
	s.observer = append(s.observer, ob)
	s.mu.Unlock()
	for s.catchUp(ob) {
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.observer = slices.DeleteFunc(s.observer, func(x *observation) bool { return x == ob })
	}
}

// catchUp tells an observer what it has missed. It reports false when that is all.
func (s *Store) catchUp(ob *observation) bool {
	s.mu.Lock()
	head, anew, missed := s.state(), ob.anew, ob.missed
	ob.anew, ob.missed = false, nil
	if !anew && len(missed) <= catchUpWith {
		defer s.mu.Unlock()
		ob.behind = false
		if len(missed) > 0 {
			ob.Changed(missed)
		}
		return false
	}
	s.mu.Unlock()
	if anew {
		ob.Reset(head)
	} else {
		ob.Changed(missed)
	}
	return true
}

func (s *Store) tell(changes []Change, silent []Observer) {
	if !s.leading {
		return
	}
	for _, o := range s.observer {
		switch {
		case o.behind:
			o.missed = append(o.missed, changes...)
		case !slices.Contains(silent, o.Observer):
			o.Changed(changes)
		}
	}
}

// startOver has observers begin anew, and returns those that have to catch up for that.
func (s *Store) startOver(who []Observer) (behind []*observation) {
	for _, ob := range s.observer {
		if !slices.Contains(who, ob.Observer) {
			continue
		}
		if !ob.behind { // else somebody sees to it
			behind = append(behind, ob)
		}
		ob.behind, ob.anew, ob.missed = true, true, nil
	}
	return behind
}

func (s *Store) resetAll() {
	if !s.leading { // to look at everything would be for nothing, and hold up whoever is to follow
		return
	}
	for _, o := range s.observer {
		if o.behind {
			o.anew, o.missed = true, nil
			continue
		}
		o.Reset(s.state())
	}
}
