package audit

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

const (
	// maxBacklog bounds the entries that wait to be stored. Denials may fill only half of it.
	maxBacklog    = 1_000
	retryInterval = 5 * time.Second
)

// backlog holds the entries that Run has yet to store.
type backlog struct {
	added chan struct{}
	// failing is set from a failed write until the next one that succeeds. Meanwhile no request waits for one.
	failing atomic.Bool

	mu      sync.Mutex
	entries []*skep.AuditEntry
}

// add queues e with the current time, unless the backlog is full.
func (b *backlog) add(e *skep.AuditEntry) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := len(b.entries); n >= maxBacklog || n >= maxBacklog/2 && e.Type == skep.AuditEntry_DENIAL {
		return false
	}
	e.Time = timestamppb.Now()
	b.entries = append(b.entries, e)
	select {
	case b.added <- struct{}{}:
	default:
	}
	return true
}

func (b *backlog) oldest() *skep.AuditEntry {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.entries) == 0 {
		return nil
	}
	return b.entries[0]
}

func (b *backlog) removeOldest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.entries = b.entries[1:]
}

// record stores e before it returns if the log can be written, and otherwise leaves it to Run.
func (l *Log) record(ctx context.Context, e *skep.AuditEntry) {
	if !l.backlog.failing.Load() && l.attempt(context.Background(), e) {
		return
	}
	// Not a warning, because repeated warnings are throttled and this may remain the only record.
	l.log.InfoContext(ctx, "served a request that is not in the audit log", slog.String("user", e.User),
		slog.String("action", e.Action), slog.String("detail", e.Detail), slog.Bool("will_retry", l.backlog.add(e)))
}

// attempt reports whether it stored e.
func (l *Log) attempt(ctx context.Context, e *skep.AuditEntry) bool {
	err := l.submit(ctx, e)
	failed := l.backlog.failing.Swap(err != nil)
	if err != nil && !failed && ctx.Err() == nil {
		l.log.WarnContext(ctx, "cannot write the audit log; keeping its entries in memory", slog.Any("error", err))
	}
	return err == nil
}

// Run stores the entries that are waiting, until ctx is canceled.
func (l *Log) Run(ctx context.Context) {
	for {
		added, retry := l.backlog.added, (<-chan time.Time)(nil)
		if e := l.backlog.oldest(); e != nil {
			if l.attempt(ctx, e) {
				l.backlog.removeOldest()
				continue
			}
			added, retry = nil, time.After(retryInterval)
		}
		select {
		case <-added:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}
