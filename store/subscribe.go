package store

import (
	"slices"
	"sync"

	"skep/api"
	"skep/model"
)

// Key selects the changes that a subscription receives.
type Key struct {
	scope scope
	kind  Kind
	id    string
}

type scope uint8

const (
	scopeAll scope = iota
	scopeKind
	scopeObject
	scopeNodeTasks
	scopeServiceTasks
	scopeNodeVolumes
)

// AllKey matches every object.
func AllKey() Key { return Key{scope: scopeAll} }

// KindKey matches every object of a kind.
func KindKey(k Kind) Key { return Key{scope: scopeKind, kind: k} }

// ObjectKey matches one object.
func ObjectKey(k Kind, id string) Key { return Key{scope: scopeObject, kind: k, id: id} }

// NodeTasks matches tasks assigned to a node before or after the change.
func NodeTasks(nodeID string) Key { return Key{scope: scopeNodeTasks, id: nodeID} }

// ServiceTasks matches the tasks of a service.
func ServiceTasks(serviceID string) Key { return Key{scope: scopeServiceTasks, id: serviceID} }

// NodeVolumes matches volumes published to a node before or after the change.
func NodeVolumes(nodeID string) Key { return Key{scope: scopeNodeVolumes, id: nodeID} }

// keysOf calls f with every key that matches c.
func keysOf(c Change, f func(Key)) {
	f(AllKey())
	f(KindKey(c.Kind))
	f(ObjectKey(c.Kind, c.ID()))
	switch c.Kind {
	case KindTask:
		taskKeys(c, f)
	case KindVolume:
		volumeKeys(c, f)
	}
}

func taskKeys(c Change, f func(Key)) {
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	if n := prev.GetNodeId(); n != "" {
		f(NodeTasks(n))
	}
	if n := cur.GetNodeId(); n != "" && n != prev.GetNodeId() {
		f(NodeTasks(n))
	}
	if v := prev.GetServiceId(); v != "" {
		f(ServiceTasks(v))
	}
	if v := cur.GetServiceId(); v != "" && v != prev.GetServiceId() {
		f(ServiceTasks(v))
	}
}

func volumeKeys(c Change, f func(Key)) {
	prev, _ := c.Old.(*api.Volume)
	cur, _ := c.New.(*api.Volume)
	for _, p := range prev.GetPublishStatus() {
		f(NodeVolumes(p.GetNodeId()))
	}
	for _, p := range cur.GetPublishStatus() {
		if model.PublishedTo(prev, p.GetNodeId()) == nil {
			f(NodeVolumes(p.GetNodeId()))
		}
	}
}

// Subscription is a bounded queue of matching commits, for a single consumer.
type Subscription struct {
	store     *Store
	keys      []Key
	predicate func(Change) bool // optional
	limit     int
	ready     chan struct{}
	seen      uint64 // the last change offered; guarded by the store's lock

	mu      sync.Mutex
	queue   []Commit
	queued  int  // changes in queue
	behind  bool // it overflowed, or the state was replaced
	stopped bool
}

// Subscribe returns the committed head and a subscription to all later changes that
// match keys. If more than limit changes are queued, the subscriber must resync.
func (s *Store) Subscribe(limit int, keys ...Key) (*Snapshot, *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.committedHead(), s.subscribe(limit, keys)
}

// SubscribeWhere is like Subscribe, but skips changes for which predicate returns
// false. predicate runs under the store's lock and must not call the store.
func (s *Store) SubscribeWhere(predicate func(Change) bool, limit int, keys ...Key) (*Snapshot, *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub := s.subscribe(limit, keys)
	sub.predicate = predicate
	return s.committedHead(), sub
}

func (s *Store) subscribe(limit int, keys []Key) *Subscription {
	keys = slices.Compact(slices.SortedFunc(slices.Values(keys), compareKeys))
	sub := &Subscription{store: s, keys: keys, limit: limit, ready: make(chan struct{}, 1)}
	s.feed.add(sub)
	return sub
}

func compareKeys(a, b Key) int {
	switch {
	case a.scope != b.scope:
		return int(a.scope) - int(b.scope)
	case a.kind != b.kind:
		return int(a.kind) - int(b.kind)
	case a.id < b.id:
		return -1
	case a.id > b.id:
		return 1
	}
	return 0
}

// Ready is signaled when Take has commits or a resync to report.
func (sub *Subscription) Ready() <-chan struct{} { return sub.ready }

// Take returns the queued commits, each reduced to its matching changes. If resync is
// true, commits were lost and no more arrive until the caller calls Resync.
func (sub *Subscription) Take() (commits []Commit, resync bool) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	commits, sub.queue, sub.queued = sub.queue, nil, 0
	return commits, sub.behind
}

// Resync returns the committed head and resumes delivery from it.
func (sub *Subscription) Resync() *Snapshot {
	sub.store.mu.Lock()
	defer sub.store.mu.Unlock()
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.queue, sub.queued, sub.behind = nil, 0, false
	return sub.store.committedHead()
}

// Close cancels the subscription and frees its queue.
func (sub *Subscription) Close() {
	sub.store.mu.Lock()
	defer sub.store.mu.Unlock()
	sub.store.feed.remove(sub)
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.queue, sub.queued, sub.stopped = nil, 0, true
}

// offer queues change i of c. It returns false if the queue overflows.
func (sub *Subscription) offer(c *Commit, i int) bool {
	if sub.predicate != nil && !sub.predicate(c.Changes[i]) {
		return true
	}
	sub.mu.Lock()
	defer sub.mu.Unlock()
	switch {
	case sub.behind || sub.stopped:
		return true
	case sub.queued >= sub.limit:
		sub.queue, sub.queued, sub.behind = nil, 0, true
		sub.wake()
		return false
	}
	sub.push(c, i)
	sub.wake()
	return true
}

func (sub *Subscription) push(c *Commit, i int) {
	sub.queued++
	last := len(sub.queue) - 1
	if last < 0 || sub.queue[last].Index != c.Index {
		sub.queue = append(sub.queue, Commit{c.Version, c.Index, c.Changes[i : i+1 : i+1]})
		return
	}
	// Consecutive changes share the commit's slice. Others are copied.
	q := &sub.queue[last]
	if n := len(q.Changes); n <= i && &q.Changes[0] == &c.Changes[i-n] {
		q.Changes = c.Changes[i-n : i+1 : i+1]
	} else {
		q.Changes = append(q.Changes, c.Changes[i])
	}
}

func (sub *Subscription) forceResync() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.queue, sub.queued, sub.behind = nil, 0, true
	sub.wake()
}

func (sub *Subscription) wake() {
	select {
	case sub.ready <- struct{}{}:
	default:
	}
}
