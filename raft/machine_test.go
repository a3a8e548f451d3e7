package raft_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"skep/internal/sys/vfs"
	"skep/raft"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(victimDir); dir != "" {
		victim(dir)
	}
	goleak.VerifyTestMain(m)
}

// machine is a state machine whose state is the list of applied entries. It follows the
// raft.StateMachine contract and fails the test if raft violates it.
type machine struct {
	t testing.TB

	mu       sync.Mutex
	node     *raft.Node
	state    []string
	index    uint64
	term     uint64 // current leadership term; 0 for a follower
	ledIn    uint64 // last leadership term, while it has pending proposals
	waiting  []*waiter
	queue    [][]byte // proposals not yet gathered
	changed  chan struct{}
	refused  []string
	events   []string // Lead and Follow
	acked    []string // local proposals that were applied
	restores int      // calls of Restore

	failApply error
	stall     chan struct{} // if non-nil, Apply blocks on it
}

// waiter is a pending proposal.
type waiter struct {
	data    string
	outcome chan outcome
}

// outcomeTimeout is how long a pending proposal waits for the next leader.
const outcomeTimeout = 4 * time.Second

type outcome string

const (
	applied outcome = "applied"
	refused outcome = "refused"
	lost    outcome = "lost"
	unknown outcome = "unknown"
)

func newMachine(t testing.TB) *machine {
	return &machine{t: t, changed: make(chan struct{})}
}

// notify wakes all waiters. The caller must hold m.mu.
func (m *machine) notify() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// until waits for a condition.
func (m *machine) until(ctx context.Context, what string, ok func() bool) {
	m.t.Helper()
	for {
		m.mu.Lock()
		done, changed := ok(), m.changed
		m.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			m.t.Errorf("waiting until %s: %v", what, context.Cause(ctx))
			return
		}
	}
}

func (m *machine) Apply(entries []raft.Entry) error {
	m.mu.Lock()
	stall := m.stall
	m.mu.Unlock()
	if stall != nil {
		<-stall
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notify()
	if m.failApply != nil {
		return m.failApply
	}
	for _, e := range entries {
		if e.Index <= m.index {
			m.t.Errorf("entry %d is applied after %d", e.Index, m.index)
		}
		m.index = e.Index
		m.state = append(m.state, string(e.Data))
		if m.ledIn != 0 && e.Term == m.ledIn {
			if len(m.waiting) == 0 || m.waiting[0].data != string(e.Data) {
				m.t.Errorf("entry %d of this leader's term is %q, want the next proposal", e.Index, e.Data)
				continue
			}
			m.acked = append(m.acked, string(e.Data))
			m.waiting[0].outcome <- applied
			m.waiting = m.waiting[1:]
		}
	}
	return nil
}

func (m *machine) Applied(index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if term > m.ledIn {
		m.settle(lost)
	}
	if index < m.index {
		m.t.Errorf("applied to %d, after entry %d", index, m.index)
	}
	m.index = index
	m.notify()
}

func (m *machine) Gather(term uint64) [][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if term != m.term {
		return nil
	}
	queue := m.queue
	m.queue = nil
	return queue
}

func (m *machine) Refused(data [][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refuse(data)
}

func (m *machine) refuse(data [][]byte) {
	defer m.notify()
	for _, d := range data {
		m.refused = append(m.refused, string(d))
		for i, w := range m.waiting {
			if w.data == string(d) {
				w.outcome <- refused
				m.waiting = append(m.waiting[:i:i], m.waiting[i+1:]...)
				break
			}
		}
	}
}

func (m *machine) Lead(term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.term != 0 {
		m.t.Errorf("Lead(%d) called while leading in term %d", term, m.term)
	}
	m.term, m.ledIn = term, term
	m.events = append(m.events, fmt.Sprintf("lead %d at %d", term, m.index))
	m.notify()
}

func (m *machine) Follow() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.term == 0 {
		m.t.Error("Follow called on a follower")
	}
	m.term = 0
	m.events = append(m.events, "follow")
	m.refuse(m.queue)
	m.queue = nil
	// Time out pending proposals in case no leader appears or applying stalls.
	term := m.ledIn
	time.AfterFunc(outcomeTimeout, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.ledIn == term {
			m.settle(unknown)
		}
	})
}

func (m *machine) End() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle(unknown)
}

// settle completes the pending proposals of a finished term.
func (m *machine) settle(as outcome) {
	for _, w := range m.waiting {
		w.outcome <- as
	}
	m.waiting, m.ledIn = nil, 0
}

func (m *machine) Snapshot() (raft.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return snapshot(m.state[:len(m.state):len(m.state)]), nil
}

func (m *machine) Restore(r io.Reader, _ func()) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.restores = nil, m.restores+1
	return json.Unmarshal(data, &m.state)
}

type snapshot []string

func (s snapshot) WriteAtEase(w io.Writer, _ func()) (int64, error) {
	b, err := json.Marshal([]string(s))
	if err != nil {
		return 0, err
	}
	n, err := w.Write(b)
	return int64(n), err
}

// propose returns an outcome channel for each proposal. A follower refuses immediately.
func (m *machine) propose(data ...string) []<-chan outcome {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []<-chan outcome
	for _, d := range data {
		w := &waiter{d, make(chan outcome, 1)}
		out = append(out, w.outcome)
		if m.term == 0 {
			w.outcome <- refused
			continue
		}
		m.waiting = append(m.waiting, w)
		m.queue = append(m.queue, []byte(d))
	}
	m.node.Wake()
	return out
}

// acknowledged returns the local proposals that were applied.
func (m *machine) acknowledged() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.acked[:len(m.acked):len(m.acked)]
}

func (m *machine) contents() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state[:len(m.state):len(m.state)]
}

// running is a started node and its state machine.
type running struct {
	*machine
	node *raft.Node
	end  context.CancelFunc
	err  chan error
}

// config returns the default test configuration.
func config(fsys vfs.FS) raft.Config {
	return raft.Config{FS: fsys, Dir: "raft", Key: [32]byte{1, 2, 3}, NodeID: "node", Addr: "10.0.0.1:2377"}
}

// start runs a node until the test ends or stop is called.
func start(t testing.TB, cfg raft.Config) *running {
	t.Helper()
	return startMachine(t, cfg, newMachine(t))
}

func startMachine(t testing.TB, cfg raft.Config, m *machine) *running {
	t.Helper()
	r := &running{machine: m, err: make(chan error, 1)}
	cfg.StateMachine = m
	node, err := raft.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.node, m.node = node, node
	ctx, end := context.WithCancel(context.WithoutCancel(t.Context()))
	r.end = end
	go func() { r.err <- node.Run(ctx) }()
	// The cleanup must not refer to the node: a crash test starts thousands, each with a disk of its own.
	exit := &running{end: end, err: r.err}
	t.Cleanup(func() { _ = exit.stop() })
	return r
}

// stop stops the node and returns Run's error. It is idempotent.
func (r *running) stop() error {
	r.end()
	return r.wait()
}

// wait waits until Run has returned, and returns its error.
func (r *running) wait() error {
	err := <-r.err
	r.err <- err // for later calls
	return err
}

// lead waits until the node leads.
func (r *running) lead(t testing.TB) {
	t.Helper()
	r.until(t.Context(), "the node is the leader", func() bool { return r.term != 0 })
}

// lead starts a node and waits until it leads.
func lead(t testing.TB, cfg raft.Config) *running {
	t.Helper()
	r := start(t, cfg)
	r.lead(t)
	return r
}

// apply proposes each entry in turn and fails the test unless it is applied.
func (r *running) apply(t testing.TB, data ...string) {
	t.Helper()
	for _, d := range data {
		if got := <-r.propose(d)[0]; got != applied {
			t.Fatalf("%q was %s", d, got)
		}
	}
}

func numbered(from, to int) []string {
	var out []string
	for i := from; i <= to; i++ {
		out = append(out, fmt.Sprintf("entry %d", i))
	}
	return out
}
