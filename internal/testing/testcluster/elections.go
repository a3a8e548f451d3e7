package testcluster

import (
	"context"
	"log/slog"
	"time"

	"skep/internal/testing/election"
)

// Since returns the time since begun, excluding what split votes have cost.
func (c *Cluster) Since(begun time.Time) time.Duration { return c.clock.Since(begun) }

// electionHandler reports the elections in a machine's log to the cluster's clock.
type electionHandler struct {
	slog.Handler
	clock *election.Clock
	name  string
}

func (h electionHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h electionHandler) Handle(ctx context.Context, r slog.Record) error {
	switch r.Message {
	case "raft election started":
		h.clock.Campaign(attribute(r, "raft.term").Uint64(), h.name, attribute(r, "timeout").Duration())
	case "raft leader changed":
		h.clock.Elected(attribute(r, "raft.term").Uint64())
	}
	return h.Handler.Handle(ctx, r)
}

func attribute(r slog.Record, key string) slog.Value {
	for a := range r.Attrs {
		if a.Key == key {
			return a.Value
		}
	}
	return slog.Value{}
}
