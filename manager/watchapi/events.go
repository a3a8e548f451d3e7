package watchapi

import (
	"context"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// eventPage is the number of changes that a stream reads at a time. A stream whose client has
// stopped reading holds one page.
const eventPage = 256

// Events returns the Events service. now is the wall clock.
func (s *Server) Events(now func() time.Time) skep.EventsServer {
	return eventServer{store: s.store, now: now}
}

type eventServer struct {
	skep.UnimplementedEventsServer
	store *store.Store
	now   func() time.Time
}

// Stream implements skep.EventsServer.
func (s eventServer) Stream(r *skep.EventsRequest, stream grpc.ServerStreamingServer[skep.EventsResponse]) error {
	if since := r.GetSince(); since != nil && !since.IsValid() {
		return model.Errorf(model.Invalid, "since is not a valid timestamp")
	}
	present := s.store.History(math.MaxUint64, 1).Applied
	c := eventCursor{eventServer: s, after: r.GetAfter(), since: r.GetSince(), seeking: r.GetAfter() == 0 && r.GetSince() != nil}
	if c.after == 0 && !c.seeking {
		c.after = present
	}
	for {
		if err := stream.Send(c.next()); err != nil {
			return err
		}
		if r.GetNoFollow() && c.after >= present {
			return nil
		}
		if s.store.AwaitHistory(stream.Context(), c.after) != nil {
			return context.Cause(stream.Context())
		}
	}
}

// eventCursor is the position of one stream in the store's history.
type eventCursor struct {
	eventServer
	after uint64
	since *timestamppb.Timestamp // optional
	// seeking is set until the first page of a stream that starts at since.
	seeking bool
}

// next converts the next page of the history and advances the cursor.
func (c *eventCursor) next() *skep.EventsResponse {
	page, head := c.store.History(c.after, eventPage), c.store.Read()
	r := &skep.EventsResponse{Index: page.To}
	if cause := c.gap(page); cause != "" {
		gap := &skep.Event{Type: skep.Event_GAP, Time: timestamppb.New(c.now()), Cause: cause}
		if len(page.Commits) > 0 {
			gap.Time = c.timeOf(page.Commits[0])
		}
		r.Events = append(r.Events, gap)
	}
	for _, commit := range page.Commits {
		at := c.timeOf(commit)
		if at.AsTime().Before(c.since.AsTime()) {
			continue
		}
		for _, change := range clientChanges(head, commit.Changes) {
			for _, e := range transitions(head, change) {
				e.Time = at
				r.Events = append(r.Events, e)
			}
		}
	}
	c.after, c.seeking = page.To, false
	return r
}

// gap explains why events may be missing before page, or returns "" if none are.
func (c *eventCursor) gap(page store.HistoryPage) string {
	switch {
	case page.From == c.after:
		return ""
	case page.From < c.after:
		return "the swarm's state is older than the last event, as after a restore"
	case len(page.Commits) > 0 && c.timeOf(page.Commits[0]).AsTime().Before(c.since.AsTime()):
		return "" // the missing events were not requested
	case c.seeking:
		return "this manager's history does not reach further back"
	}
	return "the reader fell behind this manager's history, or the manager restarted"
}

// timeOf returns when the leader made a commit. A commit that only removes objects has no
// timestamp, so the current time is used.
func (s eventServer) timeOf(commit store.Commit) *timestamppb.Timestamp {
	for _, change := range commit.Changes {
		if change.New != nil && change.New.GetMeta().GetUpdatedAt() != nil {
			return change.New.GetMeta().GetUpdatedAt()
		}
	}
	return timestamppb.New(s.now())
}
