package loop

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// These limit each loop's writes, and its keys that need no write, per step. They keep the store
	// lock held for about a millisecond. A longer step risks being preempted while holding it.
	defaultBudget = 128
	maxIdleKeys   = 64
	// rounds limits how often a loop plans within one step.
	rounds = 4
)

// Config configures a Runner. Store, NewID, Rand and Loops are required.
type Config struct {
	Store *store.Store
	// Loops run in this order within a step.
	Loops []Any
	NewID func() string
	Rand  *rand.Rand
	// Now is the clock of Run and of the metrics; time.Now if nil.
	Now func() time.Time
	// Budget is how many writes each loop may make in a step; 128 if zero.
	Budget int
	// InFlight is how many steps may wait to be committed at once; 4 if zero.
	InFlight int
	// Log may be nil.
	Log *slog.Logger
	// Metrics may be nil.
	Metrics *Metrics
	// Check, if set, is called for every write, and Step returns its errors. Tests use it to enforce
	// field ownership.
	Check func(loop string, c store.Change) error
}

// Runner runs loops over the store's proposed state.
type Runner struct {
	store     *store.Store
	env       Env
	now       func() time.Time
	log       *slog.Logger
	metrics   *Metrics
	check     func(string, store.Change) error
	maxBudget int // Config.Budget
	inFlight  int
	stop      func()
	ready     chan struct{}

	// Guarded by the store lock once NewRunner returns.
	machines []machine
	views    []store.View

	// Owned by the goroutine that calls Step.
	budget  int
	pending []*store.Pending
	effects []pendingEffect
}

// pendingEffect is an effect and the transaction that must commit before it runs.
type pendingEffect struct {
	effect Effect
	after  *store.Pending
}

// NewRunner returns a runner that observes the store until Close.
func NewRunner(cfg Config) *Runner {
	r := &Runner{
		store:     cfg.Store,
		env:       Env{NewID: cfg.NewID, Rand: cfg.Rand},
		now:       cfg.Now,
		log:       cfg.Log,
		metrics:   cfg.Metrics,
		check:     cfg.Check,
		maxBudget: cfg.Budget,
		inFlight:  cfg.InFlight,
		ready:     make(chan struct{}, 1),
	}
	if r.now == nil {
		r.now = time.Now
	}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	if r.maxBudget <= 0 {
		r.maxBudget = defaultBudget
	}
	if r.inFlight <= 0 {
		r.inFlight = 4
	}
	r.budget = r.maxBudget
	for _, l := range cfg.Loops {
		m := l.machine()
		r.machines = append(r.machines, m)
		for _, v := range m.views() {
			if !slices.Contains(r.views, v) {
				r.views = append(r.views, v)
			}
		}
	}
	r.stop = cfg.Store.Observe(r)
	return r
}

// Close stops observing the store.
func (r *Runner) Close() { r.stop() }

// Ready is readable when there may be something to plan.
func (r *Runner) Ready() <-chan struct{} { return r.ready }

// Settled returns nil if a step may run now. If too many steps are in flight, it returns a channel that
// is closed when the oldest finishes.
func (r *Runner) Settled() <-chan struct{} {
	r.pending = slices.DeleteFunc(r.pending, done)
	if len(r.pending) < r.inFlight {
		return nil
	}
	return r.pending[0].Done()
}

func done(p *store.Pending) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}

// Changed implements store.Observer.
func (r *Runner) Changed(changes []store.Change) {
	for _, c := range changes {
		if !isAuditEntry(c) {
			r.apply(c)
		}
	}
	r.signal()
}

// isAuditEntry reports whether c adds or removes an entry of the audit log. Every write of a user comes
// with two of these, and no loop acts on them.
func isAuditEntry(c store.Change) bool {
	old, _ := c.Old.(*api.Resource)
	next, _ := c.New.(*api.Resource)
	return old.GetKind() == state.AuditKind || next.GetKind() == state.AuditKind
}

// Reset implements store.Observer.
func (r *Runner) Reset(s *store.Snapshot) {
	for _, v := range r.views {
		v.Build(s)
	}
	for _, m := range r.machines {
		m.reset(s)
	}
	r.signal()
}

func (r *Runner) apply(c store.Change) {
	for _, v := range r.views {
		v.Apply(c)
	}
	for _, m := range r.machines {
		m.changed(c)
	}
}

func (r *Runner) dirty() bool {
	return slices.ContainsFunc(r.machines, func(m machine) bool { return m.dirty() > 0 })
}

func (r *Runner) signal() {
	if !r.dirty() {
		return
	}
	select {
	case r.ready <- struct{}{}:
	default:
	}
}

// Step runs each loop in order and proposes their writes as one transaction, without waiting for the
// commit. It returns the next wake-up time, or zero, and whether dirty keys remain. It does nothing
// while too many steps are in flight.
//
// An error of kind Unavailable means that this manager is not the leader. Other errors report skipped
// writes or a rejected step.
func (r *Runner) Step(now time.Time) (next time.Time, busy bool, err error) {
	if r.Settled() != nil {
		return time.Time{}, true, nil
	}
	st := &step{r: r}
	p, err := r.store.Propose(func(tx *store.Tx) error {
		tx.Silent(r)
		st.tx = tx
		r.plan(st, now)
		next, busy = r.nextWake(), r.dirty()
		return nil
	})
	if err != nil {
		if model.KindOf(err) == model.Exhausted {
			r.budget = max(1, r.budget/8)
		}
		return time.Time{}, model.KindOf(err) != model.Unavailable, err
	}
	r.budget = min(r.maxBudget, 2*r.budget)
	if st.writes > 0 {
		r.pending = append(r.pending, p)
	}
	for _, e := range st.effects {
		r.effects = append(r.effects, pendingEffect{e, p})
	}
	return next, busy, st.err()
}

// budgetReduced reports whether a recent step was rejected as too large.
func (r *Runner) budgetReduced() bool { return r.budget < r.maxBudget }

func (r *Runner) plan(st *step, now time.Time) {
	if now.Before(r.env.Now) { // a Config.Now without monotonic readings was set back
		for _, m := range r.machines {
			m.shift(now.Sub(r.env.Now))
		}
	}
	r.env.Now = now
	for _, m := range r.machines {
		m.wake(now)
		if m.dirty() == 0 || r.budget == 1 && st.writes > 0 { // one write may fill the step
			continue
		}
		start, keys, writes := r.now(), 0, st.writes
		st.begin(m.name())
		idle := 0 // estimate of the keys that needed no write
		for range rounds {
			if m.dirty() == 0 || idle >= maxIdleKeys || st.full() {
				break
			}
			before := st.writes
			planned := m.plan(&r.env, st, maxIdleKeys-idle)
			keys += planned
			idle += max(0, planned-(st.writes-before))
		}
		r.metrics.planned(m.name(), keys, st.writes-writes, r.now().Sub(start))
	}
}

func (r *Runner) nextWake() (next time.Time) {
	for _, m := range r.machines {
		if at, ok := m.next(); ok && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// Effects returns the effects requested since the last call. It is for callers that use Step, not Run.
func (r *Runner) Effects() []Effect {
	effects := make([]Effect, 0, len(r.effects))
	for _, a := range r.takeEffects() {
		effects = append(effects, a.effect)
	}
	return effects
}

func (r *Runner) takeEffects() []pendingEffect {
	taken := r.effects
	r.effects = nil
	return taken
}
