package store

import (
	"slices"

	"skep/model"
)

// feed routes committed changes to subscribers by key, and keeps recent history for
// resumed watches. It is guarded by the store's lock.
type feed struct {
	subscribers map[Key][]*Subscription
	offered     uint64 // changes offered so far
	resyncs     int    // subscriptions that overflowed so far

	history      []historyEntry // recent commits, oldest first
	historyBytes int
	maxEntries   int
	maxBytes     int
	floor        uint64 // history has every commit after this index
	floorKnown   bool   // false after the state was replaced, until an index is known
}

type historyEntry struct {
	Commit
	size int
}

func newFeed(entries, bytes int) feed {
	return feed{
		subscribers: map[Key][]*Subscription{},
		maxEntries:  entries, maxBytes: bytes,
		floorKnown: true,
	}
}

func (f *feed) add(sub *Subscription) {
	for _, k := range sub.keys {
		f.subscribers[k] = append(f.subscribers[k], sub)
	}
}

func (f *feed) remove(sub *Subscription) {
	for _, k := range sub.keys {
		subs := slices.DeleteFunc(f.subscribers[k], func(x *Subscription) bool { return x == sub })
		if len(subs) == 0 {
			delete(f.subscribers, k)
			continue
		}
		f.subscribers[k] = subs
	}
}

// publish offers each change once to every matching subscriber.
func (f *feed) publish(c Commit, size int) {
	if !f.floorKnown {
		f.floor, f.floorKnown = c.Index-1, true
	}
	if len(f.history) == cap(f.history) {
		// Double the capacity. This is a sliding window, so append's 25% growth would
		// reallocate often.
		f.history = slices.Grow(f.history, len(f.history)+1)
	}
	f.history = append(f.history, historyEntry{c, size})
	f.historyBytes += size
	for len(f.history) > f.maxEntries || f.historyBytes > f.maxBytes {
		f.floor = f.history[0].Index
		f.historyBytes -= f.history[0].size
		f.history[0] = historyEntry{}
		f.history = f.history[1:]
	}
	for i := range c.Changes {
		f.offered++
		keysOf(c.Changes[i], func(k Key) {
			for _, sub := range f.subscribers[k] {
				if sub.seen != f.offered {
					sub.seen = f.offered
					if !sub.offer(&c, i) {
						f.resyncs++
					}
				}
			}
		})
	}
}

// reset drops the history and forces all subscribers to resync.
func (f *feed) reset() {
	f.history, f.historyBytes = nil, 0
	f.floorKnown = false
	for _, subs := range f.subscribers {
		for _, sub := range subs {
			sub.forceResync()
		}
	}
}

// setApplied sets the history floor after a reset.
func (f *feed) setApplied(index uint64) {
	if !f.floorKnown {
		f.floor, f.floorKnown = index, true
	}
}

// since returns the commits after version, which may be a log index or a transaction
// version. A version never exceeds its entry's index, so comparing by index can repeat
// commits but cannot miss any.
func (f *feed) since(version uint64) ([]historyEntry, error) {
	if !f.floorKnown || version < f.floor {
		return nil, model.Errorf(model.Precondition,
			"version %d is compacted: the oldest that can be resumed from is %d; list again and watch from there", version, f.floor)
	}
	i, _ := slices.BinarySearchFunc(f.history, version, func(p historyEntry, v uint64) int {
		if p.Index <= v {
			return -1
		}
		return 1
	})
	return f.history[i:], nil
}

// Since returns the changes matching keys after version, and a subscription that
// continues without a gap. version is a log index or a transaction version. If it is
// older than the retained history, the error is of kind Precondition and the caller
// must list again.
func (s *Store) Since(version uint64, limit int, keys ...Key) ([]Commit, *Subscription, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if version > s.applied {
		return nil, nil, model.Errorf(model.Unavailable,
			"version %d is newer than this manager's state, which is at %d; try again", version, s.applied)
	}
	after, err := s.feed.since(version)
	if err != nil {
		return nil, nil, err
	}
	sub := s.subscribe(limit, keys)
	var commits []Commit
	for _, p := range after {
		if c, ok := sub.filter(p.Commit); ok {
			commits = append(commits, c)
		}
	}
	return commits, sub, nil
}

// filter returns the part of c that matches the subscription's keys.
func (sub *Subscription) filter(c Commit) (Commit, bool) {
	var changes []Change
	for _, ch := range c.Changes {
		hit := false
		keysOf(ch, func(k Key) { hit = hit || slices.Contains(sub.keys, k) })
		if hit {
			changes = append(changes, ch)
		}
	}
	c.Changes = changes
	return c, len(changes) > 0
}
