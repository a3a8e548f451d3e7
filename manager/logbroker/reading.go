package logbroker

import (
	"cmp"
	"slices"
	"time"

	"skep/api"
	"skep/model"
)

const (
	// maxEndedReads is how many ended tasks of a node a subscriber reads at a time.
	maxEndedReads = 8
	// drainTimeout is how long a feed that follows an ended task may be silent before it is replaced.
	// Until then it delivers what it has read, even if the container has been removed.
	drainTimeout = 2 * time.Second
	// pollInterval is the pause between two reads of a running task for which no feed can follow.
	pollInterval = 2 * time.Second
	// retryInterval is how long a follower waits before it replaces a failed feed.
	retryInterval = 5 * time.Second
	// maxFailures is how often a follower tries to read an ended task.
	maxFailures = 3
)

// feeds opens and closes the feeds of one subscriber.
type feeds interface {
	// start opens a feed for r. It returns false if the node has no room.
	start(r *reading, follow bool) bool
	// stop closes the feed of r, if it has one.
	stop(r *reading)
}

// feedKind says what the feed of a reading is for.
type feedKind uint8

const (
	noFeed feedKind = iota
	// following delivers output as the task writes it.
	following
	// polling delivers what a running task has written so far, and is repeated.
	polling
	// finishing delivers the rest of what the subscriber gets of the task.
	finishing
)

// reading is the progress of one selected task.
type reading struct {
	task *api.Task
	node *nodeProgress // nil until the task is assigned
	// onlyNewOutput is true if the task started after the subscription, so that the tail must not cut its log.
	onlyNewOutput bool
	removed       bool
	finished      bool

	feed       feedKind
	lastActive time.Time
	// drained is true once the node has closed a following feed, as Skep's agent does when the task exits.
	drained bool
	// stale is true if the feed is to be closed, and broken while a failed feed waits for its retry.
	stale, broken bool
	// due is the earliest time for the next feed.
	due      time.Time
	failures int
}

// replica identifies the tasks that replace each other.
type replica struct {
	service string
	slot    uint64
	node    string // of a global service
}

func replicaOf(task *api.Task) replica {
	if task.GetSlot() == 0 {
		return replica{service: task.GetServiceId(), node: task.GetNodeId()}
	}
	return replica{service: task.GetServiceId(), slot: task.GetSlot()}
}

func oldestFirst(a, b *reading) int {
	return cmp.Or(
		a.task.GetMeta().GetCreatedAt().AsTime().Compare(b.task.GetMeta().GetCreatedAt().AsTime()),
		cmp.Compare(a.task.GetId(), b.task.GetId()),
	)
}

// reachedNode reports whether a task's node has reported on it. An engine can miss a task that arrives at
// the same time as its subscription.
func reachedNode(task *api.Task) bool { return task.GetStatus().GetState() > api.TaskState_ASSIGNED }

func hasEnded(task *api.Task) bool { return model.Terminal(task.GetStatus().GetState()) }

func (r *reading) ended() bool { return r.removed || hasEnded(r.task) }

// awaitsAnswer reports whether the node owes an end to the feed.
func (r *reading) awaitsAnswer() bool { return r.feed == polling || r.feed == finishing }

// isLimited reports whether a feed of the given kind counts towards maxEndedReads.
func (r *reading) isLimited(kind feedKind) bool {
	return kind == polling || kind == finishing && r.ended()
}

// isBounded reports whether the subscriber gets no more of a task than it has written by now.
func (t *tracker) isBounded(r *reading) bool { return !t.follow || r.ended() }

// schedule closes the feeds that are no longer needed, and opens those that are due.
func (t *tracker) schedule(now time.Time, f feeds) {
	if !t.dirty {
		return
	}
	t.dirty = false
	t.closeFeeds(f)
	limited := make(map[*nodeProgress]int)
	unread := make(map[replica]bool) // an older task comes first
	var due []*reading
	for _, r := range t.readings {
		if r.isLimited(r.feed) {
			limited[r.node]++
		}
		readable := r.node != nil && reachedNode(r.task)
		if readable && r.feed == noFeed && !now.Before(r.due) && !unread[replicaOf(r.task)] {
			due = append(due, r)
		}
		if readable && t.isBounded(r) && !r.node.stalled {
			unread[replicaOf(r.task)] = true
		}
	}
	slices.SortStableFunc(due, func(a, b *reading) int { return a.due.Compare(b.due) }) // polled tasks take turns
	for _, r := range due {
		kind := finishing
		if !t.isBounded(r) {
			if f.start(r, true) {
				r.feed, r.lastActive = following, now
				continue
			}
			kind = polling
		}
		if r.isLimited(kind) && limited[r.node] >= maxEndedReads || !f.start(r, false) {
			continue
		}
		r.feed, r.node.lastAnswer = kind, now
		if r.isLimited(kind) {
			limited[r.node]++
		}
	}
}

// closeFeeds closes the stale feeds, and drops the readings that have finished.
func (t *tracker) closeFeeds(f feeds) {
	for _, r := range t.readings {
		betweenFeeds := r.feed == noFeed || r.stale
		isReadToEnd := r.drained && r.ended()
		isAbandoned := r.removed && (betweenFeeds || r.node.stalled)
		if isReadToEnd || isAbandoned {
			r.finished = true
		}
		if r.stale || r.finished {
			f.stop(r)
			r.feed = noFeed
			r.stale, r.broken, r.drained = false, false, false
		}
	}
	t.readings = slices.DeleteFunc(t.readings, func(r *reading) bool { return r.finished })
}

// received records a message from the feed of a task.
func (t *tracker) received(now time.Time, id string) {
	r := t.tasks[id]
	r.lastActive = now
	if r.awaitsAnswer() {
		r.node.lastAnswer = now
	}
}

// closed records that the node has ended the feed of a task.
func (t *tracker) closed(now time.Time, id string) {
	t.dirty = true
	switch r := t.tasks[id]; r.feed {
	case following:
		r.drained = true
	case polling:
		r.stale, r.due = true, now.Add(pollInterval)
	case finishing:
		r.finished = true
	case noFeed:
	}
}

// failed records that the stream of a task's feed has failed. A follower keeps the feed until its retry, so
// that it is revoked, and replaced at once, if the node reconnects.
func (t *tracker) failed(now time.Time, id string) {
	t.dirty = true
	r := t.tasks[id]
	if r.finished {
		return
	}
	if r.feed == finishing {
		r.failures++
	}
	if t.follow && r.failures < maxFailures {
		r.broken, r.due = true, now.Add(retryInterval)
		return
	}
	r.finished = true
	t.miss("node %s disconnected", r.node.name)
	t.notice(now, r.task, "lines of task "+shortName(r.task)+" may be missing: its node failed to send them")
}

// revoked records that the broker has closed the feed of a task.
func (t *tracker) revoked(id string) {
	t.dirty = true
	r := t.tasks[id]
	r.stale, r.due = true, time.Time{}
}

// expire marks a feed as stale once its retry is due, or once it has stopped delivering an ended task.
func (r *reading) expire(now time.Time) {
	retryIsDue := r.broken && !now.Before(r.due)
	hasDrained := r.feed == following && r.ended() && now.Sub(r.lastActive) >= drainTimeout
	if retryIsDue || hasDrained {
		r.stale = true
	}
}
