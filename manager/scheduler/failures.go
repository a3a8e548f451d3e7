package scheduler

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

const (
	// A service avoids a node after failureThreshold failures there within failureWindow.
	failureThreshold = 5
	failureWindow    = 5 * time.Minute
)

// failureLog records when tasks failed on each node. It cannot be fully rebuilt from the store,
// because failed tasks are reaped.
type failureLog struct {
	times  map[failureKey][]time.Time // in the order of arrival
	pruned time.Time
}

// failureKey identifies a service version on a node.
type failureKey struct {
	service string
	version uint64
	node    string
	// rejections selects the list that has only the failures which were due to the node.
	rejections bool
}

func failed(t *api.Task) bool {
	s := t.GetStatus().GetState()
	return (s == api.TaskState_FAILED || s == api.TaskState_REJECTED) && !state.Cancelled(t)
}

// recent reports whether a failure still counts. One far in the future predates a change of the clock.
func recent(at, now time.Time) bool { return now.Sub(at).Abs() < failureWindow }

// record adds a failed task.
func (f *failureLog) record(t *api.Task) {
	if t.GetServiceId() == "" || t.GetNodeId() == "" {
		return
	}
	if f.times == nil {
		f.times = map[failureKey][]time.Time{}
	}
	k := failureKey{service: t.GetServiceId(), version: t.GetSpecVersion().GetIndex(), node: t.GetNodeId()}
	f.times[k] = append(f.times[k], model.StateChangedAt(t))
	if state.InProject(t) && mayStartElsewhere(t) {
		k.rejections = true
		f.times[k] = append(f.times[k], model.StateChangedAt(t))
	}
}

// count returns how often a group failed on a node within the window before now.
func (f *failureLog) count(g groupKey, node string, now time.Time) int {
	return f.countRecent(failureKey{service: g.service, version: g.version, node: node}, now)
}

// countRejections is count for the failures of a project's service that were due to the node.
func (f *failureLog) countRejections(g groupKey, node string, now time.Time) int {
	return f.countRecent(failureKey{service: g.service, version: g.version, node: node, rejections: true}, now)
}

func (f *failureLog) countRecent(k failureKey, now time.Time) int {
	if len(f.times) == 0 || k.service == "" {
		return 0
	}
	n := 0
	for _, at := range f.times[k] {
		if recent(at, now) {
			n++
		}
	}
	return n
}

// prune drops expired failures, at most once a minute.
func (f *failureLog) prune(now time.Time) {
	if now.Sub(f.pruned).Abs() < time.Minute {
		return
	}
	f.pruned = now
	for k, times := range f.times {
		kept := times[:0]
		for _, at := range times {
			if recent(at, now) {
				kept = append(kept, at)
			}
		}
		if len(kept) == 0 {
			delete(f.times, k)
		} else {
			f.times[k] = kept
		}
	}
}
