package store

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Log makes transactions durable. Wake tells it that there are some: it gets them from
// [Store.Gather] when it can write them, and until then more of them gather. Each becomes one
// entry, in the order given. Wake does not wait; a log may call Gather, Apply and Applied before it
// returns. What came of an entry arrives through Apply.
//
// A log refuses nothing while the store leads: what comes after an entry was decided in the belief
// that it will be, and its versions count on its index. What the log has not taken when leadership
// is lost it may give back with Refused, after Follow: who waits for it learns so at once.
//
// A log that also has a method Full() error is asked before each Update: while that is not
// nil nothing is taken, and who wants to write is told so. What was taken before, and what
// Propose takes, waits until there is space. One that has others has a method
// ReadIndex(context.Context) (uint64, error), which is asked before an Update that wrote nothing says so: see
// [Store.ReadAt].
type Log interface {
	Wake()
}

// Config is what a store needs. The zero value is usable.
type Config struct {
	// Now gives the time that is stamped on objects; nil means time.Now.
	Now func() time.Time
	// Log may also be given later, with SetLog, but before the store leads.
	Log Log
	// Logger gets changes of leadership; nil discards.
	Logger *slog.Logger
	// Metrics gets the store's collectors; nil means that none are kept.
	Metrics prometheus.Registerer
	// InFlightBytes bounds the encoded size of what is on its way through the log:
	// beyond it Update waits before it runs its function. Zero means 16 MiB.
	InFlightBytes int
	// HistoryEntries and HistoryBytes bound what Since can go back to.
	// Zero means 10,000 entries and 16 MiB, measured as encoded.
	HistoryEntries int
	HistoryBytes   int
	// Freeze is for tests: objects are hashed when they are stored, and one that
	// was changed since is a panic when it is replaced or by CheckFrozen.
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
	cfg       Config
	committed atomic.Pointer[Snapshot] // nil until somebody wants it, see committedHead
	wanted    atomic.Bool              // somebody has read the state since the log last gathered

	mu            sync.Mutex
	log           Log
	leading       bool
	requests      uint64     // ID of the last entry proposed
	given         uint64     // last version given
	applied       uint64     // index of the last entry applied
	landedVersion uint64     // of the last transaction of flight that was committed
	flight        []*Pending // taken and not yet applied, in order
	handed        int        // how many of flight the log has gathered
	woken         bool       // the log knows that there is something to gather
	bytes         int        // of flight
	head          head       // after all in flight
	// stranded were in the log when leadership was lost, in order, and ledIn is the term they
	// were proposed in: what becomes of them is what the next leader has.
	stranded []*Pending
	ledIn    uint64
	term     context.Context // ends with it
	depose   context.CancelFunc
	giveUp   *time.Timer // ends the waiting of the stranded
	gate     gate
	observer []*observation
	feed     feed
	reach    map[*reaching]struct{}
	frozen   *frozen
	encoder  encoder
	decoder  *decoder // used by Apply alone, without the lock
	metrics  *metrics
}

// New returns an empty store that follows.
func New(cfg Config) *Store {
	cfg = cfg.withDefaults()
	s := &Store{
		cfg:     cfg,
		log:     cfg.Log,
		reach:   map[*reaching]struct{}{},
		frozen:  newFrozen(cfg.Freeze),
		decoder: newDecoder(),
		feed:    newFeed(cfg.HistoryEntries, cfg.HistoryBytes),
	}
	s.committed.Store(empty())
	s.head.is(s.committed.Load())
	s.metrics = newMetrics(s, cfg.Metrics)
	return s
}

// SetLog gives the store its log, before it leads for the first time.
func (s *Store) SetLog(l Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = l
}

// Read returns the committed head: what is durable on a majority and applied here. Like Proposed it is not
// called in a transaction, nor by an observer: it may take the lock that those run under.
func (s *Store) Read() *Snapshot {
	if !s.wanted.Load() {
		s.wanted.Store(true)
	}
	if state := s.committed.Load(); state != nil {
		return state
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.committedHead()
}

// Proposed returns the proposed head, which may yet be lost: nothing read from
// it may leave the manager. While not leading it is the committed head. A transaction reads its
// own state instead: Proposed takes the lock that it runs under.
func (s *Store) Proposed() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state()
}
