package dispatcher

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"skep/manager/assignments"
	"skep/model"
	"skep/rpc"
)

const (
	// A node may register maxRegistrations times until one registration has lasted for
	// rateWindow. A session may open maxOpens assignment streams per rateWindow.
	maxRegistrations = 3
	maxOpens         = 10
	rateWindow       = 8 * time.Second
	// retryDown is the delay before retrying a failed write of the DOWN state.
	retryDown = time.Second
)

// session is the state of a registered node.
type session struct {
	id, node string
	// addr is the host the node registered from, or empty if unknown.
	addr string
	// ended is closed when the session ends, after cause is set.
	ended chan struct{}
	cause error
	// wake signals that the node object may have changed.
	wake chan struct{}
	// forwarder is the ID of the manager that forwards the Session stream, or "".
	forwarder atomic.Pointer[string]
	// challenge is the pending pairing challenge, if any.
	challenge atomic.Pointer[string]
	// assignFrom, if set, is the earliest time to send assignments.
	assignFrom atomic.Pointer[time.Time]

	// The remaining fields are guarded by sessions.mu.

	// grace is the heartbeat timeout. It is based on the period last sent to the node, which
	// may be longer than the cluster's current one.
	grace time.Duration
	// used is when a request last named this session.
	used time.Time
	// Closed when a newer stream supersedes this one.
	messages, assignments chan struct{}
	opens                 int
	opened                time.Time
}

// member holds a node's registration history and its session, if any.
type member struct {
	session    *session
	registered time.Time
	attempts   int
}

// sessions is the registry of node sessions. Except for awaitOpen, its methods neither
// block nor use the store, so they may be called inside a transaction.
type sessions struct {
	newID func() string
	// sooner signals that the next expiry has moved earlier.
	sooner chan struct{}

	mu      sync.Mutex
	running bool
	// opened is closed when a leadership term starts, and replaced when it ends.
	opened  chan struct{}
	members map[string]*member
	live    assignments.Liveness
	// due is the earliest expiry that Run knows of.
	due time.Time
}

func newSessions(newID func() string) *sessions {
	return &sessions{newID: newID, sooner: make(chan struct{}, 1), opened: make(chan struct{}), members: make(map[string]*member)}
}

// open starts a term. The given nodes expire unless they register within grace.
func (r *sessions) open(now time.Time, nodes []string, grace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running, r.live, r.due = true, assignments.Liveness{}, time.Time{}
	for _, node := range nodes {
		r.live.Beat(node, now, grace)
	}
	close(r.opened)
}

// awaitOpen waits for a term to start.
func (r *sessions) awaitOpen(ctx context.Context) error {
	r.mu.Lock()
	opened := r.opened
	r.mu.Unlock()
	select {
	case <-opened:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// close ends the term. Sessions end at staggered times so that reconnecting nodes do not
// slow the election. Until its session ends, a node keeps receiving the assignment changes
// that this manager applies as a follower.
func (r *sessions) close(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = false
	r.opened = make(chan struct{})
	for node, m := range r.members {
		if s := m.session; s != nil {
			s.cause = cause
			time.AfterFunc(rpc.Spread(node, len(r.members)), func() { close(s.ended) })
		}
	}
	clear(r.members)
}

// enter resumes the node's session if id matches, and otherwise creates one. The returned
// channel is closed when another Session stream supersedes it.
//
// A new session from a different address is rejected while the old one is alive. Two
// machines with a copied state directory would otherwise evict each other forever. A node
// that changed address must resume its session or wait for it to expire.
func (r *sessions) enter(node, id, addr string, now time.Time, grace time.Duration) (*session, <-chan struct{}, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.running {
		return nil, nil, errNotRunning()
	}
	m := r.members[node]
	if m == nil {
		m = &member{}
		r.members[node] = m
	}
	if s := m.session; s == nil || s.id != id {
		if s != nil && s.addr != addr && s.addr != "" && addr != "" && now.Sub(s.used) < s.grace {
			return nil, nil, rpc.RetryAfterError(rateWindow, "node %s has a session from %s, but this request is from %s: if the state directory was copied, delete the copy and join again; if the address changed, the node can register once its old session expires", node, s.addr, addr)
		}
		if now.Sub(m.registered) > rateWindow {
			m.attempts = 0
		}
		if m.attempts++; m.attempts > maxRegistrations {
			return nil, nil, rpc.RetryAfterError(rateWindow, "node %s registers too often: %d times within %v; check whether two nodes use copies of one state directory", node, m.attempts, rateWindow)
		}
		m.end(model.Errorf(model.Conflict, "node %s registered a new session", node))
		m.registered = now
		m.session = &session{id: r.newID(), node: node, grace: grace, ended: make(chan struct{}), wake: make(chan struct{}, 1)}
	}
	m.session.addr, m.session.grace, m.session.used = addr, max(m.session.grace, grace), now
	supersedeStream(&m.session.messages)
	r.beat(node, now, m.session.grace)
	return m.session, m.session.messages, nil
}

// supersedeStream closes the previous stream's channel and creates one for its successor.
func supersedeStream(stream *chan struct{}) {
	if *stream != nil {
		close(*stream)
	}
	*stream = make(chan struct{})
}

// find returns the node's session, which must have the given ID. It counts as a heartbeat.
func (r *sessions) find(node, id string, now time.Time) (*session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lookUp(node, id, now)
}

// heartbeat records a heartbeat and sets the session's new timeout.
func (r *sessions) heartbeat(node, id string, now time.Time, grace time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := r.lookUp(node, id, now)
	if err != nil {
		return err
	}
	s.grace = grace
	r.beat(node, now, grace)
	return nil
}

// heard extends the deadline of a node that has one. grace applies if the node has no session.
func (r *sessions) heard(node string, now time.Time, grace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.running || !r.live.Tracks(node) {
		return
	}
	if m := r.members[node]; m != nil && m.session != nil {
		grace = m.session.grace
	}
	r.beat(node, now, grace)
}

// expects reports whether a node has yet to time out.
func (r *sessions) expects(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.live.Tracks(node)
}

// overdue returns the nodes that have missed a heartbeat but have not timed out.
func (r *sessions) overdue(now time.Time) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.live.Overdue(now)
}

func (r *sessions) lookUp(node, id string, now time.Time) (*session, error) {
	if !r.running {
		return nil, errNotRunning()
	}
	m := r.members[node]
	switch {
	case m == nil || m.session == nil:
		return nil, model.Errorf(model.NotFound, "node %s is not registered", node)
	case m.session.id != id:
		return nil, model.Errorf(model.Invalid, "session invalid: node %s has a different session", node)
	}
	m.session.used = now
	r.beat(node, now, m.session.grace)
	return m.session, nil
}

// openAssignments replaces the session's assignment stream. If the node reopens the stream
// too often, the session is terminated to force a clean start.
func (r *sessions) openAssignments(node, id string, now time.Time) (*session, <-chan struct{}, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := r.lookUp(node, id, now)
	if err != nil {
		return nil, nil, err
	}
	if now.Sub(s.opened) > rateWindow {
		s.opens, s.opened = 0, now
	}
	if s.opens++; s.opens > maxOpens {
		err := model.Errorf(model.Conflict, "node %s opened its assignment stream %d times within %v: it must register again", node, s.opens, rateWindow)
		r.members[node].end(err)
		return nil, nil, err
	}
	supersedeStream(&s.assignments)
	return s, s.assignments, nil
}

// end ends s if it is still the session of its node.
func (r *sessions) end(s *session, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[s.node]; m != nil && m.session == s {
		m.end(cause)
	}
}

// abandon ends a session whose registration could not be stored. The attempt does not count towards the
// rate limit, whose error would hide the cause, such as a full disk, and delay the node's recovery.
func (r *sessions) abandon(s *session, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[s.node]; m != nil && m.session == s {
		m.attempts = max(m.attempts-1, 0)
		m.end(cause)
	}
}

func (m *member) end(cause error) {
	if m.session != nil {
		m.session.cause = cause
		close(m.session.ended)
		m.session = nil
	}
}

// isCurrent reports whether s is its node's session in the current term.
func (r *sessions) isCurrent(s *session) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.members[s.node]
	return m != nil && m.session == s
}

func (r *sessions) has(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members[node] != nil && r.members[node].session != nil
}

// wake signals the node's Session stream. If gone is true, it drops the node instead.
func (r *sessions) wake(node string, gone bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.members[node]
	if gone {
		if m != nil {
			m.end(model.Errorf(model.Denied, "node %s was removed from the swarm", node))
		}
		delete(r.members, node)
		r.live.Forget(node)
		return
	}
	m.wake()
}

// of returns a node's session, or nil.
func (r *sessions) of(node string) *session {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.members[node]; m != nil {
		return m.session
	}
	return nil
}

// wakeAll signals every Session stream.
func (r *sessions) wakeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.members {
		m.wake()
	}
}

func (m *member) wake() {
	if m == nil || m.session == nil {
		return
	}
	select {
	case m.session.wake <- struct{}{}:
	default:
	}
}

// next returns the earliest expiry, or zero if no node is tracked.
func (r *sessions) next() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due = r.live.Next()
	return r.due
}

// expire ends the sessions of nodes that timed out and returns their IDs.
func (r *sessions) expire(now time.Time) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	nodes := r.live.Step(now)
	for _, node := range nodes {
		if m := r.members[node]; m != nil {
			m.end(model.Errorf(model.Conflict, "heartbeat of node %s timed out", node))
			delete(r.members, node)
		}
	}
	return nodes
}

// retry makes nodes expire again after retryDown, unless they register first.
func (r *sessions) retry(now time.Time, nodes []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range nodes {
		if m := r.members[node]; m == nil || m.session == nil {
			r.beat(node, now, retryDown)
		}
	}
}

func (r *sessions) beat(node string, now time.Time, grace time.Duration) {
	r.live.Beat(node, now, grace)
	if r.due.IsZero() || r.live.Next().Before(r.due) {
		r.due = r.live.Next()
		select {
		case r.sooner <- struct{}{}:
		default:
		}
	}
}

func errNotRunning() error {
	return model.Errorf(model.Unavailable, "the dispatcher is not running on this manager; try again")
}
