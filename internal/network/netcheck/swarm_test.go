package netcheck_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/gossipwire"
	"skep/internal/network/netcheck"
	"skep/internal/network/netcheck/netchecknode"
	"skep/internal/network/netfault"
	"skep/internal/state/pair"
	"skep/internal/testing/sim"
	"skep/store"
	"skep/store/loop/looptest"
)

// packet is a probe on its way. step counts the steps that its sender has had in the round.
type packet struct {
	*skep.Probe
	from, to string
	step     int
}

// swarm is a leader whose nodes n1 to nN and their network are simulated. It must be in a synctest bubble.
type swarm struct {
	t *testing.T
	*looptest.Cluster
	server *netcheck.Server
	stop   func()

	mu sync.Mutex
	// lost says which packets the network loses, and fail how a node fails a step. Either may be nil.
	lost  func(packet) bool
	fail  func(ctx context.Context, node string, step int) error
	nodes map[string]*skep.ProbedNode
	// rewrite returns the source address of a packet, or "" to leave it. It may be nil.
	rewrite func(packet) string
	// sources holds the source addresses of the packets that each node has seen in the current round.
	sources map[string]map[uint32]string
	// arrived holds the IDs that each node has seen in the current round.
	arrived                  map[string][]uint32
	streams, messages, sends int
}

func newSwarm(t *testing.T, n int) *swarm {
	s := &swarm{t: t, Cluster: sim.NewCluster(), nodes: map[string]*skep.ProbedNode{}, arrived: map[string][]uint32{}}
	s.sources = map[string]map[uint32]string{}
	s.Draw(t, "retain 5")
	edit(s, "c", func(c *api.Cluster) {
		c.NetworkBootstrapKeys = []*api.EncryptionKey{{Subsystem: gossipwire.Subsystem, Key: make([]byte, 16)}}
	})
	for i := range n {
		s.join(i + 1)
	}
	s.server = netcheck.New(netcheck.Config{
		Store: s.Store, Converse: s.converse, Log: slog.New(slog.DiscardHandler),
		Problems: func(_ *store.Snapshot, f *skep.NetworkFindings) []*skep.Problem {
			return []*skep.Problem{{What: text(f.GetLinks())}}
		},
	})
	s.lead()
	t.Cleanup(func() { s.stop() })
	return s
}

func edit[T store.Object](s *swarm, id string, change func(T)) {
	s.Do(s.t, func(tx *store.Tx) error {
		o, _ := store.Get[T](tx.Snapshot, id)
		o = proto.Clone(o).(T)
		change(o)
		return tx.Update(o)
	})
}

func (s *swarm) join(i int) {
	engine, swarmd := fmt.Sprint("n", i), fmt.Sprint("d", i)
	s.set(func() {
		s.nodes[engine] = &skep.ProbedNode{
			Addr: fmt.Sprintf("10.1.%d.%d", i/256, i%256), DataPathAddr: fmt.Sprintf("10.2.%d.%d", i/256, i%256),
		}
	})
	s.Draw(s.t, "node "+engine+" network=overlay\nnode "+swarmd+" runtime=process")
	edit(s, engine, func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Swarmd: swarmd}).Spec })
	edit(s, swarmd, func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Engine: engine}).Spec })
}

// lead starts a term.
func (s *swarm) lead() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.server.Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

func (s *swarm) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *swarm) lose(lost func(packet) bool) { s.set(func() { s.lost = lost }) }

func (s *swarm) converse(ctx context.Context, m pair.Machine) func(*skep.ManagerMessage) (*skep.NodeMessage, error) {
	id, step := m.Engine.GetId(), 0
	s.set(func() { s.streams++; s.arrived[id], s.sources[id] = nil, map[uint32]string{} })
	return func(message *skep.ManagerMessage) (*skep.NodeMessage, error) {
		step++
		var fail func(context.Context, string, int) error
		s.set(func() { s.messages += 2; fail = s.fail })
		if fail != nil {
			if err := fail(ctx, id, step); err != nil {
				return nil, err
			}
		}
		timedOut := s.deliver(id, step, message.GetProbe().GetProbes())
		if timedOut {
			select {
			case <-time.After(netchecknode.SendTime):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		answer := &skep.NodeProbed{}
		s.set(func() {
			answer.Node = proto.CloneOf(s.nodes[id])
			answer.Arrived, answer.Sources = slices.Clone(s.arrived[id]), maps.Clone(s.sources[id])
		})
		return &skep.NodeMessage{Message: &skep.NodeMessage_Probed{Probed: answer}}, nil
	}
}

func (s *swarm) deliver(from string, step int, probes []*skep.Probe) (timedOut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range probes {
		s.sends++
		to, gossip := "", p.Channel == tcp || p.Channel == udp
		for id, n := range s.nodes {
			if gossip && n.Addr == p.Addr || !gossip && n.DataPathAddr == p.Addr {
				to = id
				break
			}
		}
		switch {
		case to == "" || to == from:
			s.t.Errorf("%s sent a probe for %v to %s", from, p.Channel, p.Addr)
		case s.lost != nil && s.lost(packet{p, from, to, step}):
			timedOut = timedOut || p.Channel == tcp
		case p.Channel == tcp:
			s.arrived[from] = append(s.arrived[from], p.Id)
		default:
			s.arrived[to] = append(s.arrived[to], p.Id)
			s.sources[to][p.Id] = s.sourceOf(packet{p, from, to, step})
		}
	}
	return timedOut
}

func (s *swarm) sourceOf(p packet) string {
	own := s.nodes[p.from].DataPathAddr
	if p.Channel == udp {
		own = s.nodes[p.from].Addr
	}
	if s.rewrite == nil {
		return own
	}
	return cmp.Or(s.rewrite(p), own)
}

// wait advances the clock of the bubble.
func (s *swarm) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (s *swarm) check() *skep.CheckNetworkResponse {
	s.t.Helper()
	r, err := s.server.CheckNetwork(s.t.Context(), &skep.CheckNetworkRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

func (s *swarm) stored() *skep.NetworkFindings { return netfault.Stored(s.Store.Read()) }

func (s *swarm) expectStored(want string) {
	s.t.Helper()
	if got := text(s.stored().GetLinks()); got != want {
		s.t.Fatalf("stored links = %q, want %q", got, want)
	}
}

// expectNoWrite fails if anything is stored while d passes.
func (s *swarm) expectNoWrite(d time.Duration) {
	s.t.Helper()
	before := s.Store.Read().Version()
	if s.wait(d); s.Store.Read().Version() != before {
		s.t.Fatalf("the leader wrote to the store, which now has %v", s.stored())
	}
}

// text describes the links that are not clean.
func text(links []*skep.ProbedLink) string {
	var faults []string
	for _, l := range links {
		if !netfault.Clean(l) {
			faults = append(faults, fmt.Sprintf("%s>%s %s", l.FromNodeId, l.ToNodeId, netfault.Summary(l, 4789)))
		}
	}
	return strings.Join(faults, "; ")
}

var errRestarted = errors.New("its Docker Engine restarted during the check")
