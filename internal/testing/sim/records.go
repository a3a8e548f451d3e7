package sim

import (
	"time"

	"skep/api"
)

// taskRecord is what the simulator saw happen to a task. The checks use it instead of the labels and
// messages that the loops write, so that a wrong decision cannot excuse itself.
type taskRecord struct {
	// displaced is the ID of the assigned task that an update replaced by this one, or by an earlier
	// one that failed.
	displaced string
	// replacement means that the update itself created the task, rather than a restart.
	replacement bool
	// followsDrain means that its slot had to leave a drained node anyway when it was created.
	followsDrain bool
	// drainedFrom is the ID of the task that it replaces because of a drain, and drainedUnder the service's
	// spec version at that time.
	drainedFrom  string
	drainedUnder uint64
	// mayOverlap means that its service had start-first order at some time while it was live.
	mayOverlap bool
	// mayStopFirst means that its latest replacement was not meant to run beside it, or had no room to.
	mayStopFirst bool
	// moved means that it was rebalanced, or its node drained, at some time.
	moved      bool
	rebalanced bool
	forced     bool
	// target is the node that a rebalance last chose for it.
	target string
	// cutOff means that its node was down at some time. An exit may then count as an eviction.
	cutOff    bool
	createdAt time.Time
	// ranAt and endedAt are when the agent's reports reached the leader, or zero.
	ranAt, endedAt time.Time
	// unwantedAt is when it was running and its desired state was raised. latestUnwantedAt is the same, but
	// does not follow a clock that is set back.
	unwantedAt, latestUnwantedAt time.Time
	// toldToStart means that its agent has received the order to start it.
	toldToStart bool
	// exited means that it ended while it was wanted.
	exited bool
	// rebootedAt is when a reboot that the leader noticed ended it, or zero.
	rebootedAt time.Time
	// returnedAt is when its node last came back after being down, or zero.
	returnedAt time.Time
	// lostWithNode means that such a reboot ended it, or that its exit was reported so soon after returnedAt that
	// the leader has to assume one.
	lostWithNode bool
	// cutShort means that it ended after it was stopped or by such a reboot, whatever its exit status.
	cutShort bool
	// cancelled means that it was rejected because it was told to start.
	cancelled bool
	// The deadline of its drain is in this range. Both are zero unless its node is drained.
	earliestDeadline, latestDeadline time.Time
}

func (w *world) recordOf(t *api.Task) *taskRecord {
	r, ok := w.records[t.GetId()]
	if !ok {
		r = &taskRecord{createdAt: w.Now()}
		w.records[t.GetId()] = r
	}
	return r
}
