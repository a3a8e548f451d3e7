package assignments

import "time"

const (
	// resolution is the width of a wheel slot, and so the maximum delay in detecting an expiry.
	resolution = 100 * time.Millisecond
	// slots * resolution is the horizon. Later deadlines go in the last slot and are rescheduled from it.
	slots = 512
	// pulse is the maximum number of slots between two Steps. A stall shows only as a late Step, so
	// this is how much of a stall can go unnoticed.
	pulse = 5
	// stallThreshold is how late a Step must be to indicate that this process stalled.
	stallThreshold = 250 * time.Millisecond
	// longStall is a stall during which the agents' calls, which time out after 5 seconds, may have failed.
	longStall = 4 * time.Second
)

// Liveness tracks the heartbeat deadlines of nodes. The zero value is ready to use.
//
// Extending a deadline does not move the node in the wheel. The node is rescheduled when its old slot
// comes due, which is once per grace period instead of once per heartbeat.
//
// Time during which this process was suspended or starved of CPU does not count against nodes, because
// it could not receive their heartbeats. When Step is late, all deadlines are extended by the delay.
// After a long stall the agents have to reconnect, so no node expires for [ReconnectTime].
type Liveness struct {
	nodes map[string]*timer
	wheel [slots]timer // list heads
	// Both are in ticks of resolution since epoch, which a stall moves forward. at is the current
	// position, and due is the first slot that may be non-empty.
	at, due int64
	epoch   time.Time
	// floor is the earliest time since epoch at which any node expires.
	floor time.Duration
}

// timer is a node's entry in the circular list of a slot.
type timer struct {
	id         string
	deadline   time.Duration // since epoch
	grace      time.Duration
	slot       int64
	prev, next *timer
}

// Beat sets the deadline of node to now plus grace, and starts tracking it if necessary.
func (l *Liveness) Beat(node string, now time.Time, grace time.Duration) {
	l.observe(now)
	w := l.nodes[node]
	if w == nil {
		w = &timer{id: node}
		l.nodes[node] = w
	}
	w.deadline, w.grace = now.Sub(l.epoch)+grace, grace
	// Only a new or earlier deadline needs rescheduling now.
	if w.next == nil || slotOf(w.deadline) < w.slot {
		l.schedule(w)
	}
}

// Forget stops tracking node.
func (l *Liveness) Forget(node string) {
	if w := l.nodes[node]; w != nil {
		w.unlink()
		delete(l.nodes, node)
	}
}

// Tracks reports whether node has a deadline.
func (l *Liveness) Tracks(node string) bool { return l.nodes[node] != nil }

// Overdue returns the nodes that have used more than half of their grace period, in unspecified order.
func (l *Liveness) Overdue(now time.Time) []string {
	l.observe(now)
	var overdue []string
	for id, w := range l.nodes {
		if w.deadline-now.Sub(l.epoch) < w.grace/2 {
			overdue = append(overdue, id)
		}
	}
	return overdue
}

// Len returns the number of tracked nodes.
func (l *Liveness) Len() int { return len(l.nodes) }

// Next returns when Step is due, or the zero time if no node is tracked. A Beat for a new node or with
// a shorter grace period can make it earlier.
func (l *Liveness) Next() time.Time {
	if len(l.nodes) == 0 {
		return time.Time{}
	}
	return l.epoch.Add(time.Duration(l.due) * resolution)
}

// Step advances the wheel to now. It returns the expired nodes and stops tracking them.
func (l *Liveness) Step(now time.Time) []string {
	l.observe(now)
	elapsed := now.Sub(l.epoch)
	var expired []string
	last := int64(elapsed / resolution)
	for l.at = max(l.at, last-slots); l.at < last; { // one revolution visits every slot
		l.at++
		head := &l.wheel[l.at%slots]
		for w := head.next; w != head; {
			following := w.next
			w.unlink()
			if w.deadline = max(w.deadline, l.floor); w.deadline > elapsed {
				l.schedule(w)
			} else {
				delete(l.nodes, w.id)
				expired = append(expired, w.id)
			}
			w = following
		}
	}
	for l.due = l.at + 1; l.due < l.at+pulse; l.due++ {
		if head := &l.wheel[l.due%slots]; head.next != head {
			break
		}
	}
	return expired
}

// observe records that the process is running at now, and compensates for a stall.
func (l *Liveness) observe(now time.Time) {
	switch {
	case l.nodes == nil:
		l.nodes = make(map[string]*timer)
		l.epoch, l.due = now, pulse
		for i := range l.wheel {
			l.wheel[i].next, l.wheel[i].prev = &l.wheel[i], &l.wheel[i]
		}
	case len(l.nodes) == 0: // the wheel does not advance while empty
		l.at = int64(now.Sub(l.epoch) / resolution)
		l.due = l.at + pulse
	case now.Sub(l.Next()) > stallThreshold:
		stall := now.Sub(l.Next())
		if l.epoch = l.epoch.Add(stall); stall > longStall {
			l.floor = now.Sub(l.epoch) + ReconnectTime
		}
	}
}

// slotOf returns the first tick at or after deadline.
func slotOf(deadline time.Duration) int64 {
	return int64((deadline + resolution - 1) / resolution)
}

// schedule moves w to the slot of its deadline, capped at the horizon.
func (l *Liveness) schedule(w *timer) {
	w.unlink()
	w.slot = min(max(slotOf(w.deadline), l.at+1), l.at+slots-1)
	head := &l.wheel[w.slot%slots]
	w.prev, w.next = head.prev, head
	w.prev.next, head.prev = w, w
	l.due = min(l.due, w.slot)
}

func (t *timer) unlink() {
	if t.next != nil {
		t.prev.next, t.next.prev = t.next, t.prev
		t.prev, t.next = nil, nil
	}
}
