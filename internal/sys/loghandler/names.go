package loghandler

import (
	"context"
	"log/slog"
)

// nodeIDKey is the attribute that identifies the node a record is about.
const nodeIDKey = "node.id"

// NameNodes returns a handler that inserts node=HOSTNAME before a record's node.id attribute.
// hostname returns "" for an unknown node. It must not block or log.
func NameNodes(next slog.Handler, hostname func(id string) string) slog.Handler {
	return namer{next, hostname}
}

type namer struct {
	slog.Handler
	hostname func(id string) string
}

func (h namer) Handle(ctx context.Context, r slog.Record) error {
	named := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if a.Key == nodeIDKey {
			if name := h.hostname(a.Value.String()); name != "" {
				named.AddAttrs(slog.String("node", name))
			}
		}
		named.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, named)
}

func (h namer) WithAttrs(attrs []slog.Attr) slog.Handler {
	return namer{h.Handler.WithAttrs(attrs), h.hostname}
}

func (h namer) WithGroup(name string) slog.Handler {
	return namer{h.Handler.WithGroup(name), h.hostname}
}
