package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/api/skep"
)

// Transport sends a member's messages to its peers. It is safe for concurrent use.
// Messages sent before Run are queued.
type Transport struct {
	cfg        Config
	metrics    *metrics
	started    atomic.Bool
	ackTimeout atomic.Int64 // set by SetTimeout

	mu      sync.Mutex
	peers   map[uint64]*member
	guest   *member       // the peer added by Meet, or nil
	changed chan struct{} // signaled when peers changes
}

// New returns a transport without members.
func New(cfg Config) (*Transport, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Transport{cfg: cfg, metrics: newMetrics(), peers: map[uint64]*member{}, changed: make(chan struct{}, 1)}, nil
}

// SetTimeout sets the acknowledgement timeout, which should be the election timeout.
// The default and minimum is 800 ms.
func (t *Transport) SetTimeout(d time.Duration) { t.ackTimeout.Store(int64(d)) }

func (t *Transport) timeout() time.Duration {
	return max(minTimeout, time.Duration(t.ackTimeout.Load()))
}

// Bind sets Config.Self and Config.Host for a member that is created after its
// transport. It must be called before any other method.
func (t *Transport) Bind(self uint64, host Host) { t.cfg.Self, t.cfg.Host = self, host }

// Run sends messages until ctx is done. It closes all connections and waits for its
// goroutines before returning. It may be called only once.
func (t *Transport) Run(ctx context.Context) error {
	switch {
	case t.cfg.Host == nil || t.cfg.Self == 0:
		return errors.New("raft transport: no host: set Config.Self and Config.Host, or call Bind")
	case t.started.Swap(true):
		return errors.New("raft transport: Run called twice")
	}
	if err := t.metrics.register(t.cfg.Metrics); err != nil {
		return fmt.Errorf("register raft transport metrics: %w", err)
	}
	defer t.metrics.unregister(t.cfg.Metrics)
	var all sync.WaitGroup
	defer all.Wait()
	ctx, stopAll := context.WithCancel(ctx)
	defer stopAll()
	running := map[*member]context.CancelFunc{}
	for {
		peers := t.members()
		for p, stop := range running {
			if peers[p.id] != p {
				stop()
				delete(running, p)
			}
		}
		for _, p := range peers {
			if running[p] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[p] = stop
				all.Go(func() { p.run(ctx) })
			}
		}
		select {
		case <-t.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// members returns a copy of t.peers.
func (t *Transport) members() map[uint64]*member {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make(map[uint64]*member, len(t.peers))
	maps.Copy(out, t.peers)
	return out
}

// SetMembers sets the members, which may include the local one. It disconnects from
// removed members and reconnects to those whose address has changed.
func (t *Transport) SetMembers(members []*api.RaftMember) {
	if g := t.setMembers(members); g != nil && g.link.Load() != nil {
		t.cfg.Host.ReportReachable(g.id) // the host may have discarded reports about a non-member
	}
}

// setMembers returns the guest that has become a member, or nil.
func (t *Transport) setMembers(members []*api.RaftMember) *member {
	t.mu.Lock()
	defer t.mu.Unlock()
	peers := make(map[uint64]*member, len(members))
	for _, m := range members {
		if m.GetRaftId() == t.cfg.Self {
			continue
		}
		p := t.peers[m.GetRaftId()]
		if p == nil || p.nodeID != m.GetNodeId() {
			p = newMember(t, m)
		}
		p.setAddr(m.GetAddr())
		peers[p.id] = p
	}
	named := t.guest
	if named != nil && peers[named.id] == nil {
		peers[named.id], named = named, nil
	} else {
		t.guest = nil
	}
	t.set(peers)
	return named
}

func (t *Transport) set(peers map[uint64]*member) {
	t.peers = peers
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// Meet adds a temporary peer for a leader that joined while this member was down. Its
// address comes from an earlier member with the same node ID, or from other peers. It
// stays until SetMembers includes it or Meet replaces it.
func (t *Transport) Meet(id uint64, nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers[id] != nil || id == t.cfg.Self {
		return
	}
	p := newMember(t, &api.RaftMember{RaftId: id, NodeId: nodeID})
	peers := maps.Clone(t.peers)
	if t.guest != nil {
		delete(peers, t.guest.id)
	}
	for _, other := range peers {
		if other.nodeID == nodeID {
			p.addr.Store(other.addr.Load())
		}
	}
	peers[id], t.guest = p, p
	t.set(peers)
}

// Send queues messages. The caller must not modify them afterwards. Messages that are
// too large or overflow the queue are dropped and reported. Messages for unknown
// members are dropped silently.
func (t *Transport) Send(messages []*raftpb.Message) {
	var full []uint64
	t.mu.Lock()
	for _, m := range messages {
		p := t.peers[m.GetTo()]
		if p == nil {
			continue
		}
		switch m.GetType() {
		case raftpb.MsgProp: // proposals are never forwarded
		case raftpb.MsgSnap:
			p.snapshots.offer(m)
		default:
			p.snapshots.cancelStale(m)
			if !p.queue.put(m) {
				t.metrics.dropped.Inc()
				if len(full) == 0 || full[len(full)-1] != p.id {
					full = append(full, p.id)
				}
			}
		}
	}
	t.mu.Unlock()
	for _, id := range full {
		t.cfg.Host.ReportUnreachable(id)
	}
}

// Announce sends this member's state hash at index to all peers.
func (t *Transport) Announce(index uint64, hash []byte) {
	h := &skep.StateHash{Index: index, Hash: hash}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		p.queue.announce(h)
	}
}

// Tell schedules sending the current [Host.Had] to all peers. Calls are coalesced.
func (t *Transport) Tell() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		p.queue.setWatermarksChanged()
	}
}

// Reachable reports whether a member is connected.
func (t *Transport) Reachable(id uint64) bool {
	t.mu.Lock()
	p := t.peers[id]
	t.mu.Unlock()
	return p != nil && p.link.Load() != nil
}

// Address returns the address at which a member is connected, or "".
func (t *Transport) Address(id uint64) string {
	if id == t.cfg.Self {
		return t.cfg.Addr
	}
	t.mu.Lock()
	p := t.peers[id]
	t.mu.Unlock()
	if p != nil {
		if l := p.link.Load(); l != nil {
			return l.addr
		}
	}
	return ""
}

// Found suggests another address for a member, valid until its recorded address
// changes. The peer's certificate is still verified. Found does not block.
func (t *Transport) Found(id uint64, addr string) {
	t.mu.Lock()
	p := t.peers[id]
	t.mu.Unlock()
	if p != nil {
		p.hint(addr)
	}
}

// foundNode is like Found, but takes a node ID.
func (t *Transport) foundNode(nodeID, addr string) {
	for _, p := range t.members() {
		if p.nodeID == nodeID {
			p.hint(addr)
		}
	}
}

// extraAddresses returns the addresses from Config.Elsewhere that no member uses.
func (t *Transport) extraAddresses() []string {
	taken := map[string]bool{t.cfg.Addr: true}
	for _, p := range t.members() {
		taken[*p.addr.Load()] = true
		if l := p.link.Load(); l != nil {
			taken[l.addr] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(t.cfg.Elsewhere()), func(addr string) bool { return taken[addr] })
}

// resolve asks the connected peers for a member's address.
func (t *Transport) resolve(ctx context.Context, id uint64) string {
	for _, p := range t.members() {
		l := p.link.Load()
		if l == nil || p.id == id {
			continue
		}
		r, err := api.NewRaftClient(l.conn).ResolveAddress(ctx, &api.ResolveAddressRequest{RaftId: id})
		if err == nil && r.GetAddr() != "" {
			return r.GetAddr()
		}
	}
	return ""
}
