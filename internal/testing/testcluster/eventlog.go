package testcluster

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// maxLines is the number of trailing log lines that a failed test prints.
const maxLines = 400

// eventLog interleaves harness events and swarmd logs.
type eventLog struct {
	begun time.Time
	mu    sync.Mutex
	lines []string
}

func (s *eventLog) add(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, fmt.Sprintf("%10.3fs %s", time.Since(s.begun).Seconds(), text))
	if len(s.lines) > 2*maxLines {
		s.lines = slices.Clone(s.lines[len(s.lines)-maxLines:])
	}
}

// logged reports whether a machine's retained lines contain text.
func (s *eventLog) logged(name, text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.lines, func(l string) bool {
		_, message, ok := strings.Cut(l, logPrefix(name))
		return ok && strings.Contains(message, text)
	})
}

// logPrefix returns the prefix of a machine's log lines.
func logPrefix(name string) string { return "  " + name + ": " }

func (s *eventLog) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.lines[max(0, len(s.lines)-maxLines):], "\n")
}

// handler returns a slog handler for the named machine.
func (s *eventLog) handler(name string) slog.Handler {
	return slog.NewTextHandler(line{s, name}, &slog.HandlerOptions{
		Level: slog.LevelInfo,
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})
}

type line struct {
	s    *eventLog
	name string
}

func (l line) Write(p []byte) (int, error) {
	l.s.add(logPrefix(l.name) + strings.TrimSpace(string(p)))
	return len(p), nil
}
