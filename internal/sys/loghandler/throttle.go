package loghandler

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
	"unicode"
)

const (
	// The interval between two lines of one warning doubles from minInterval to maxInterval. A
	// warning that has not occurred for minInterval starts over.
	minInterval, maxInterval = time.Minute, time.Hour
	// maxWarnings bounds the warnings that are tracked. Further ones are not throttled.
	maxWarnings = 1024
)

// Throttle returns a handler that drops the repetitions of a warning or error for a growing
// interval. The next line that it passes on counts them as suppressed=N.
//
// Two records are the same warning if they differ only in numbers: numeric attributes, and digits
// in the message and the error. An informational record about a node, such as a reconnection,
// starts that node's warnings over, so that the log does not hide a second failure.
func Throttle(next slog.Handler) slog.Handler {
	return throttle{Handler: next, warnings: &warnings{byKey: map[string]*warning{}}}
}

type throttle struct {
	slog.Handler
	warnings *warnings
	prefix   string // the key of the attributes and groups added so far
}

func (h throttle) Handle(ctx context.Context, r slog.Record) error {
	var node string
	for a := range r.Attrs {
		if a.Key == nodeIDKey {
			node = a.Value.String()
		}
	}
	if r.Level < slog.LevelWarn {
		if r.Level >= slog.LevelInfo && node != "" {
			h.warnings.forget(node)
		}
		return h.Handler.Handle(ctx, r)
	}
	key := h.prefix + withoutDigits(r.Message)
	for a := range r.Attrs {
		key += attrKey(a)
	}
	pass, suppressed := h.warnings.admit(key, node, time.Now())
	if !pass {
		return nil
	}
	if suppressed > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return h.Handler.Handle(ctx, r)
}

func (h throttle) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	for _, a := range attrs {
		h.prefix += attrKey(a)
	}
	return h
}

func (h throttle) WithGroup(name string) slog.Handler {
	h.Handler, h.prefix = h.Handler.WithGroup(name), h.prefix+"\x00"+name
	return h
}

// attrKey returns the part of an attribute that distinguishes warnings.
func attrKey(a slog.Attr) string {
	_, isError := a.Value.Any().(error)
	switch {
	case isError || a.Key == "error": // ports and durations vary between attempts
		return "\x00" + withoutDigits(a.Value.String())
	case a.Value.Kind() == slog.KindString || a.Value.Kind() == slog.KindAny:
		return "\x00" + a.Value.String()
	}
	return ""
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
}

// warnings tracks the recent warnings of a handler and of those derived from it.
type warnings struct {
	mu    sync.Mutex
	byKey map[string]*warning
}

type warning struct {
	node         string
	seen, logged time.Time
	interval     time.Duration
	suppressed   int
}

func (w *warning) ended(now time.Time) bool { return now.Sub(w.seen) > minInterval }

// admit reports whether to log an occurrence of a warning and, if so, how many were dropped before it.
func (s *warnings) admit(key, node string, now time.Time) (pass bool, suppressed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.byKey[key]
	switch {
	case w == nil:
		if len(s.byKey) >= maxWarnings {
			maps.DeleteFunc(s.byKey, func(_ string, w *warning) bool { return w.ended(now) })
		}
		if len(s.byKey) < maxWarnings {
			s.byKey[key] = &warning{node: node, seen: now, logged: now, interval: minInterval}
		}
		return true, 0
	case w.ended(now):
		w.interval = minInterval
	case now.Sub(w.logged) >= w.interval:
		w.interval = min(2*w.interval, maxInterval)
	default:
		w.seen = now
		w.suppressed++
		return false, 0
	}
	suppressed = w.suppressed
	w.seen, w.logged, w.suppressed = now, now, 0
	return true, suppressed
}

func (s *warnings) forget(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byKey, func(_ string, w *warning) bool { return w.node == node })
}
