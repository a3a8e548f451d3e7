package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/problem"
)

const (
	reminderInterval = 24 * time.Hour
	// maxGathered is gatherTime with room for the round that sends the messages.
	maxGathered = 2 * gatherTime
	// At these limits, further changes wait until there is room.
	maxQueued, maxOpen = 50, 500
)

// tracker turns a series of health reports into the messages for one receiver.
type tracker struct {
	name     string
	progress *skep.ReceiverProgress
	// histories is keyed by problem ID. It is not stored: a new leader waits for each change to settle again,
	// which also gives it time to learn the facts.
	histories map[string]*history
	// oldestQueued is when a message was last added to an empty queue.
	oldestQueued time.Time
	// nextDue is when the next change will have settled, or zero if none is under way.
	nextDue time.Time
}

// history is the recent past of one problem.
type history struct {
	// listed includes the times in which the problem was a note, a consequence or hidden by another one.
	listed, warning, critical problem.FlapHistory
}

// instant is the time of a round. now is monotonic, and wall is for messages and stored times.
type instant struct{ now, wall time.Time }

func (i instant) wallOf(t time.Time) time.Time { return i.wall.Add(t.Sub(i.now)) }

func newTracker(stored *skep.StoredReceiver, now time.Time) tracker {
	t := tracker{
		name: stored.Receiver.GetName(), histories: map[string]*history{},
		progress: cmp.Or(proto.CloneOf(stored.Progress), &skep.ReceiverProgress{}),
	}
	for _, p := range t.progress.Open {
		h := &history{listed: problem.FlapHistory{Since: now}, critical: problem.FlapHistory{Since: now}}
		// Only the previous leader saw it flap, so its absence from a report means nothing yet.
		if t.progress.Notices[p.Id].GetFlapping() || p.Id == problem.NodeFlapping.ID(p.NodeId) {
			h.warning = problem.FlapHistory{Since: now, Count: problem.FlapCount}
		}
		t.histories[p.Id] = h
	}
	return t
}

// observe queues the messages that a report makes due.
func (t *tracker) observe(r report, at instant) {
	problems, open := byID(r.Problems), byID(t.progress.Open)
	t.record(r, at.now)
	t.nextDue = time.Time{}
	t.progress.Open = slices.DeleteFunc(t.progress.Open, func(told *skep.Problem) bool {
		if p, listed := problems[told.Id]; listed {
			t.follow(r, p, told, at)
		}
		return t.end(r, told, at)
	})
	for _, p := range r.Problems {
		if open[p.Id] == nil && problems[p.Id] == p {
			t.start(r, p, at)
		}
	}
	open = byID(t.progress.Open)
	maps.DeleteFunc(t.progress.Notices, func(id string, _ *skep.ProblemNotice) bool { return open[id] == nil })
	for id := range open {
		t.notice(id, at).Flapping = t.histories[id].warning.Flaps(at.now)
	}
}

// record adds a report to the histories, and forgets those that no longer matter.
func (t *tracker) record(r report, now time.Time) {
	problems, unresolved, open := byID(r.Problems), problem.Unresolved(r.Problems), byID(t.progress.Open)
	for id := range problems {
		if t.histories[id] == nil {
			t.histories[id] = &history{}
		}
	}
	for id, h := range t.histories {
		p, listed := problems[id]
		var severity skep.Problem_Severity
		if listed && p.CausedBy == "" && id != problem.ReceiverFailing.ID(t.name) {
			severity = p.Severity
		}
		h.listed.Observe(unresolved[id], now)
		h.warning.Observe(severity >= skep.Problem_WARNING, now)
		h.critical.Observe(severity >= skep.Problem_CRITICAL, now)
		if !listed && open[id] == nil && h.warning.IsCalm(now) {
			delete(t.histories, id)
		}
	}
}

// start reports a problem that is not open, once it has lasted or flaps.
func (t *tracker) start(r report, p *skep.Problem, at instant) {
	h := t.histories[p.Id].warning
	if len(t.progress.Open) >= maxOpen || !t.hasBegun(p.Id, h, at) {
		return
	}
	remark := ""
	if h.Flaps(at.now) {
		remark = fmt.Sprintf("It comes and goes: %d times so far.", h.Count)
	}
	message := describe(r, skep.Notification_STARTED, at.wallOf(h.Since), p, remark)
	t.progress.Open = append(t.progress.Open, withoutDetails(message.Problem))
	t.queue(message, at)
}

// follow reports an open problem again if it has become critical, or has been so for another day. told is its
// entry in the open problems.
func (t *tracker) follow(r report, p, told *skep.Problem, at instant) {
	h := t.histories[p.Id].critical
	switch {
	case told.Severity < skep.Problem_CRITICAL:
		if !t.hasBegun(p.Id, h, at) {
			return
		}
		remark := ""
		if told.What != line(p.What, maxWhat) {
			remark = "Before: " + told.What
		}
		message := describe(r, skep.Notification_WORSENED, at.wallOf(h.Since), p, remark)
		told.Severity, told.What = message.Problem.Severity, message.Problem.What
		t.queue(message, at)
	case !h.Present:
		if h.IsCalm(at.now) { // it can get worse again
			told.Severity = skep.Problem_WARNING
		}
	case at.wall.Sub(t.notice(p.Id, at).QueuedAt.AsTime()) >= reminderInterval:
		if t.hasRoom() && !batch(t.progress.Queue).concerns(p.Id) {
			t.queue(describe(r, skep.Notification_REMINDER, at.wall, p, ""), at)
		}
	}
}

// end reports the end of an open problem, and returns true, once it has been gone for long enough.
func (t *tracker) end(r report, told *skep.Problem, at instant) bool {
	h := t.histories[told.Id]
	if h.listed.Present || h.warning.Flaps(at.now) || !t.hasSettled(told.Id, h.listed, at) {
		return false
	}
	t.queue(resolved(r, at.wallOf(h.listed.Since), told), at)
	return true
}

// hasBegun reports whether a message may say now that a condition is present.
func (t *tracker) hasBegun(id string, h problem.FlapHistory, at instant) bool {
	return h.Present && (h.Flaps(at.now) && t.hasRoom() || t.hasSettled(id, h, at))
}

// hasSettled reports whether a message may tell of a condition's last change now. It updates nextDue.
func (t *tracker) hasSettled(id string, h problem.FlapHistory, at instant) bool {
	due := h.Since.Add(problem.Settling(id))
	if !due.After(at.now) {
		return t.hasRoom()
	}
	if t.nextDue.IsZero() || due.Before(t.nextDue) {
		t.nextDue = due
	}
	return false
}

func (t *tracker) hasRoom() bool { return len(t.progress.Queue) < maxQueued }

func (t *tracker) queue(message *skep.Notification, at instant) {
	if len(t.progress.Queue) == 0 {
		t.oldestQueued = at.now
	}
	t.progress.Queue = append(t.progress.Queue, message)
	t.notice(message.Problem.Id, at).QueuedAt = timestamppb.New(at.wall)
}

// notice returns the notice of an open problem. One that an older leader opened counts as reported now.
func (t *tracker) notice(id string, at instant) *skep.ProblemNotice {
	if t.progress.Notices == nil {
		t.progress.Notices = map[string]*skep.ProblemNotice{}
	}
	if t.progress.Notices[id] == nil {
		t.progress.Notices[id] = &skep.ProblemNotice{QueuedAt: timestamppb.New(at.wall)}
	}
	return t.progress.Notices[id]
}

// withdrawEnded forgets the problems that have ended while their first message was gathered with others. Its advice
// would be out of date. Older messages stay, because a request or a previous leader may have delivered them.
func (t *tracker) withdrawEnded(at instant) {
	if t.oldestQueued.IsZero() || at.now.Sub(t.oldestQueued) > maxGathered {
		return
	}
	queued := slices.Clone(t.progress.Queue)
	for i, m := range queued {
		id := m.Problem.GetId()
		h := t.histories[id]
		if m.Event != skep.Notification_STARTED || h == nil || batch(queued[i+1:]).concerns(id) {
			continue
		}
		if h.listed.Present || h.warning.Flaps(at.now) {
			continue
		}
		t.progress.Queue = slices.DeleteFunc(t.progress.Queue, func(other *skep.Notification) bool { return other == m })
		t.progress.Open = slices.DeleteFunc(t.progress.Open, func(p *skep.Problem) bool { return p.Id == id })
		delete(t.progress.Notices, id)
	}
}

// forgetDropped closes the problems whose start was dropped, so that they are reported again.
func (t *tracker) forgetDropped() {
	t.progress.Open = slices.DeleteFunc(t.progress.Open, func(p *skep.Problem) bool {
		return t.progress.Notices[p.Id].GetDropped()
	})
	maps.DeleteFunc(t.progress.Notices, func(_ string, n *skep.ProblemNotice) bool { return n.GetDropped() })
}

// byID returns the first problem with each ID.
func byID(problems []*skep.Problem) map[string]*skep.Problem {
	ids := make(map[string]*skep.Problem, len(problems))
	for _, p := range slices.Backward(problems) {
		ids[p.Id] = p
	}
	return ids
}
