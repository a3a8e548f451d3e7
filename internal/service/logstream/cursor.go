package logstream

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
)

const (
	// TailNone is the protocol's value for "no existing lines".
	TailNone = -1
	// overlap starts a replay early, because a task's stdout and stderr are timestamped
	// independently and may be stored slightly out of order.
	overlap = time.Second
)

// Cursor tracks how much of each task's log was delivered. It is not safe for concurrent use.
type Cursor struct {
	options *api.LogSubscriptionOptions
	start   time.Time
	resumed bool
	tasks   map[string]*position
}

// position identifies a task's last delivered message. Timestamps need not be unique.
type position struct {
	time  time.Time
	count int // consecutive messages delivered with this timestamp
	// newest is the latest timestamp delivered. It is after time if stdout and stderr were stored out of order.
	newest time.Time

	skip       int  // how many of those the replay has yet to repeat
	overlapped bool // the replay included a delivered message, so nothing is missing
}

// NewCursor returns a cursor for a subscription that started at the given time.
func NewCursor(options *api.LogSubscriptionOptions, start time.Time) *Cursor {
	return &Cursor{options: options, start: start, tasks: make(map[string]*position)}
}

// Resume returns the options for a new stream that continues the subscription. Afterwards,
// Filter must be given only that stream's messages.
func (c *Cursor) Resume() *api.LogSubscriptionOptions {
	c.resumed = true
	since := c.start
	for _, p := range c.tasks {
		p.skip, p.overlapped = p.count, false
		if p.time.Before(since) {
			since = p.time
		}
	}
	// Without a tail, a task that has delivered nothing yet still owes its whole log.
	if c.options.GetTail() == 0 || !c.options.GetFollow() {
		return c.options
	}
	// Applying the tail again would drop lines written during the interruption.
	return c.replayFrom(since)
}

// ResumeTask is Resume for a stream of one task, which need not repeat what other tasks still owe.
func (c *Cursor) ResumeTask(id string) *api.LogSubscriptionOptions {
	options := c.Resume()
	if p := c.tasks[id]; p != nil {
		return c.replayFrom(p.time)
	}
	return options
}

func (c *Cursor) replayFrom(since time.Time) *api.LogSubscriptionOptions {
	since = since.Add(-overlap)
	if requested := c.options.GetSince().AsTime(); requested.After(since) {
		since = requested
	}
	return &api.LogSubscriptionOptions{Follow: c.options.GetFollow(), Streams: c.options.GetStreams(), Since: timestamppb.New(since)}
}

// Filter returns the messages that have not been delivered yet and records them as delivered.
// It inserts a notice if a replay starts after the point where a task's log was interrupted.
func (c *Cursor) Filter(messages []*api.LogMessage) []*api.LogMessage {
	fresh := make([]*api.LogMessage, 0, len(messages))
	for _, m := range messages {
		task, at := m.GetContext().GetTaskId(), m.GetTimestamp().AsTime()
		p := c.tasks[task]
		switch {
		case IsNotice(m):
			fresh = append(fresh, m)
			continue
		case p == nil && c.resumed && c.options.GetTail() == TailNone && at.Before(c.start):
			continue
		case p == nil:
			p = &position{}
			c.tasks[task] = p
		case p.skip > 0 && !at.After(p.newest):
			p.overlapped = true
			if at.Equal(p.time) {
				p.skip--
			}
			continue
		case p.skip > 0 && !p.overlapped:
			fresh = append(fresh, Notice(m.GetContext(), at, "lines may be missing here: the log was rotated while reconnecting"))
		}
		if !at.Equal(p.time) {
			*p = position{time: at, newest: p.newest}
		}
		if at.After(p.newest) {
			p.newest = at
		}
		p.count++
		fresh = append(fresh, m)
	}
	return fresh
}
