package store

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Log makes transactions durable. After Wake, the log fetches them with [Store.Gather],
// appends one entry for each in order, and reports commits through Apply. Wake must not
// block, but may call Gather, Apply and Applied.
//
// The log must not drop an entry while the store is the leader, because later
// transactions depend on it. After Follow, it may return entries with Refused.
//
// A log may implement two optional methods:
//
//   - Full() error. While it returns an error, Update fails immediately. Earlier
//     transactions and those from Propose wait for space.
//   - ReadIndex(context.Context) (uint64, error). An Update that wrote nothing uses it
//     to confirm leadership. A replicated log must implement it.
type Log interface {
	Wake()
}

// Config configures a Store. The zero value is usable.
type Config struct {
	// Now returns the time stamped on objects. Default: time.Now.
	Now func() time.Time
	// Log may also be set with SetLog, before the first Lead.
	Log Log
	// Logger receives leadership changes. Default: discarded.
	Logger *slog.Logger
	// Metrics registers the store's collectors. If nil, metrics are disabled.
	Metrics prometheus.Registerer
	// InFlightBytes is the encoded size of uncommitted transactions at which Update starts
	// to wait. Default: 16 MiB.
	InFlightBytes int
	// HistoryEntries and HistoryBytes bound the history kept for Since. Default: 10,000
	// entries and 16 MiB encoded.
	HistoryEntries int
	HistoryBytes   int
	// Freeze is for tests. If a stored object is modified, replacing it or calling
	// CheckFrozen panics.
	Freeze bool
}

func (c Config) withDefaults() Config {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.InFlightBytes == 0 {
		c.InFlightBytes = 16 << 20
	}
	if c.HistoryEntries == 0 {
		c.HistoryEntries = 10_000
	}
	if c.HistoryBytes == 0 {
		c.HistoryBytes = 16 << 20
	}
	return c
}

// Store is the state of the cluster on one manager.
type Store struct {
	cfg          Config
	committed    atomic.Pointer[Snapshot] // nil until needed; see committedHead
	recentlyRead atomic.Bool              // Read was called since the last Gather

	mu               sync.Mutex
	log              Log
	leading          bool
	requests         uint64     // ID of the last entry proposed
	lastVersion      uint64     // last version assigned
	applied          uint64     // index of the last entry applied
	committedVersion uint64     // version of the last local transaction committed
	inFlight         []*Pending // proposed and not yet applied, in order
	gathered         int        // length of the prefix of inFlight passed to the log
	woken            bool       // Wake was called since the last Gather
	bytes            int        // encoded size of inFlight
	head             head       // the proposed head
	// inDoubt holds the transactions of leaderTerm that were in the log when leadership was
	// lost. The next leader's log decides their outcome.
	inDoubt      []*Pending
	leaderTerm   uint64
	term         context.Context // canceled when leadership is lost
	cancelTerm   context.CancelFunc
	inDoubtTimer *time.Timer // fails inDoubt after leaderWait
	writers      waitQueue
	stall        *stall // see currentStall
	observers    []*observation
	feed         feed
	indexWaiters map[*indexWaiter]struct{}
	frozen       *frozen
	encoder      encoder
	decoder      *decoder // used only by Apply, without the lock
	metrics      *metrics
}

// New returns an empty store in the follower state.
func New(cfg Config) *Store {
	cfg = cfg.withDefaults()
	s := &Store{
		cfg:          cfg,
		log:          cfg.Log,
		indexWaiters: map[*indexWaiter]struct{}{},
		frozen:       newFrozen(cfg.Freeze),
		decoder:      newDecoder(),
		feed:         newFeed(cfg.HistoryEntries, cfg.HistoryBytes),
	}
	s.committed.Store(empty())
	s.head.set(s.committed.Load())
	s.metrics = newMetrics(s, cfg.Metrics)
	return s
}

// SetLog sets the log. It must be called before the first Lead.
func (s *Store) SetLog(l Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = l
}

// Read returns the committed head. It may take the store's lock, so transactions and
// observers must not call it.
func (s *Store) Read() *Snapshot {
	if !s.recentlyRead.Load() {
		s.recentlyRead.Store(true)
	}
	if state := s.committed.Load(); state != nil {
		return state
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.committedHead()
}

// Proposed returns the proposed head, or the committed head on a follower. It may
// include writes that never commit, so its data must not leave the manager.
// Transactions and observers must not call it.
func (s *Store) Proposed() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.proposedHead()
}
