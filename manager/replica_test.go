package manager

import (
	"context"
	"log/slog"
	"testing"

	"skep/store"
)

// followHook is a log handler that runs when the store stops accepting writes, before pending
// writes fail.
type followHook func()

func (f followHook) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "store stopped accepting writes" {
		f()
	}
	return nil
}

func (f followHook) Enabled(context.Context, slog.Level) bool { return true }
func (f followHook) WithAttrs([]slog.Attr) slog.Handler       { return f }
func (f followHook) WithGroup(string) slog.Handler            { return f }

func TestTermIsClearedBeforeWritesFail(t *testing.T) {
	t.Parallel()
	var lost <-chan struct{}
	told := false
	r := &replica{store: store.New(store.Config{Logger: slog.New(followHook(func() {
		select {
		case <-lost:
			told = true
		default:
		}
	}))})}
	r.Lead(1)
	_, lost = r.term.get()
	r.Follow()
	if !told {
		t.Error("the store stopped accepting writes before the term was cleared")
	}
}
