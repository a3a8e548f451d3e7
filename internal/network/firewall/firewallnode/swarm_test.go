package firewallnode

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/encryption/encryptionnode"
	"skep/internal/network/firewall/firewallserver"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/testing/inproc"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

// swarm is a leader with machines whose kernels are fakes. It must run in a synctest bubble. The addresses are on
// the loopback network, so that the routes of the real machine have no effect.
type swarm struct {
	t      *testing.T
	store  *store.Store
	leader *firewallserver.Server

	// mu guards refusal and what the machines fake.
	mu sync.Mutex
	// refusal, if set, is the answer to every request.
	refusal error
}

// machine is the node, the engine and the kernel of an Enforcer.
type machine struct {
	*swarm
	name, addr, file string
	conn             *inproc.Conn
	enforcer         *Enforcer
	stop             func()

	table          string
	loadedAt       time.Time
	lacksNft       bool
	rulesMissing   bool
	hanging        []uint16
	engineManagers []string
}

// runSwarm starts with the firewall on, the manager a and the worker b.
func runSwarm(t *testing.T, test func(s *swarm, a, b *machine)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{t: t, store: store.NewLocal(store.Config{})}
		s.leader = &firewallserver.Server{Store: s.store}
		s.put(&api.Cluster{Id: "c", Spec: &api.ClusterSpec{Annotations: &api.Annotations{
			Name: model.ClusterName, Labels: map[string]string{state.FirewallLabel: "true"},
		}}})
		a, b := s.add("a", "127.0.0.10", api.NodeRole_MANAGER), s.add("b", "127.0.0.11", api.NodeRole_WORKER)
		a.join("a")
		b.join("b")
		test(s, a, b)
	})
}

func (s *swarm) write(f func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), f); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
}

func (s *swarm) put(o store.Object) { s.write(func(tx *store.Tx) error { return tx.Create(o) }) }

func (s *swarm) edit(id string, edit func(*api.Node)) {
	s.write(func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		edit(n)
		return tx.Update(n)
	})
}

func (s *swarm) setDown(id string) {
	s.edit(id, func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
}

func (s *swarm) remove(ids ...string) {
	for _, id := range ids {
		s.write(func(tx *store.Tx) error { n, _ := tx.Nodes.Get(id); return tx.Delete(n) })
	}
}

func (s *swarm) fake(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func node(id, addr string, role api.NodeRole, plugins ...*api.PluginDescription) *api.Node {
	return &api.Node{
		Id: id, Role: role, Spec: &api.NodeSpec{DesiredRole: role}, Status: &api.NodeStatus{State: api.NodeStatus_READY, Addr: addr},
		Description: &api.NodeDescription{Engine: &api.EngineDescription{Plugins: plugins}},
	}
}

func engineNode(id, addr string) *api.Node {
	return node(id, addr, api.NodeRole_WORKER, &api.PluginDescription{Type: "Network", Name: model.OverlayDriver})
}

// add starts a swarmd, whose node is NAMEd.
func (s *swarm) add(name, addr string, role api.NodeRole) *machine {
	m := &machine{swarm: s, name: name + "d", addr: addr, file: filepath.Join(s.t.TempDir(), "skep", "firewall.nft")}
	s.put(node(m.name, addr, role, pair.EnginePlugin()))
	m.connect()
	m.start()
	return m
}

// connect makes m use the current leader.
func (m *machine) connect() {
	m.conn = &inproc.Conn{Admit: func(ctx context.Context) context.Context { return rpc.WithCaller(ctx, rpc.Identity{NodeID: m.name}) }}
	skep.RegisterHostNetworksServer(m.conn, m.leader)
}

func (m *machine) start() {
	log := slog.New(slog.DiscardHandler)
	m.enforcer = &Enforcer{Node: m, Engine: fakeEngine{m}, Table: openTable(m.file, m), Tunnel: encryptionnode.Open("", true, log), Log: log}
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.enforcer.Run(ctx) })
	m.stop = func() { cancel(); running.Wait() }
	m.t.Cleanup(m.stop)
	synctest.Wait()
}

func (m *machine) announce(arrival Arrival) error {
	return m.enforcer.Announce(m.t.Context(), m, arrival, m.addr)
}

// join joins the engine as a Link does, and pairs it.
func (m *machine) join(id string) {
	for m.announce(NewMachine) != nil {
		advance(time.Second)
	}
	m.put(pair.WithRecord(engineNode(id, m.addr), pair.Record{Swarmd: m.name}))
	m.edit(m.name, func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Engine: id}).Spec })
	m.enforcer.Joined(m.t.Context(), m, id, m.addr)
	synctest.Wait()
}

// admits reports whether a packet from addr would reach the overlay ports.
func (m *machine) admits(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	lapsed := strings.Contains(m.table, "timeout 120s") && time.Since(m.loadedAt) >= 2*time.Minute
	listed := slices.Contains(strings.Fields(strings.ReplaceAll(m.table, ",", "")), addr)
	return lapsed || listed || !strings.Contains(m.table, " drop")
}

const stranger = "127.0.0.99"

// wantClosed checks that m admits the members, and no stranger.
func (m *machine) wantClosed(members ...string) {
	m.t.Helper()
	if m.admits(stranger) || slices.ContainsFunc(members, func(addr string) bool { return !m.admits(addr) }) {
		m.t.Errorf("%s should admit only %v, but has:\n%s", m.name, members, m.table)
	}
}

func (m *machine) wantOpen() {
	m.t.Helper()
	if !m.admits(stranger) {
		m.t.Errorf("%s should filter nothing, but has:\n%s", m.name, m.table)
	}
}

func (m *machine) wantNoTable() {
	m.t.Helper()
	if _, err := os.Stat(m.file); err == nil || m.table != "" {
		m.t.Errorf("%s still has its file (%v) or its table:\n%s", m.name, err, m.table)
	}
}

func (m *machine) stored() *skep.HostNetwork {
	report, _ := collection.HostNetworks().Get(m.store.Read(), state.HostNetworkID(m.name))
	return report
}

func (m *machine) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	var refusal error
	m.fake(func() { refusal = m.refusal })
	if refusal != nil {
		return refusal
	}
	return m.conn.Invoke(ctx, method, request, response)
}

func (*machine) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

func (*machine) Close() error                           { return nil }
func (m *machine) Connect() (Conn, error)               { return m, nil }
func (*machine) Managers() []string                     { return []string{"127.0.0.10:4242"} }
func (*machine) SeedAddresses(context.Context) []string { return nil }

var errNoNft = errors.New("no nft")

func (m *machine) Load(_ context.Context, script string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lacksNft {
		return errNoNft
	}
	m.table, m.loadedAt = script, time.Now()
	return nil
}

func (m *machine) List(context.Context) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lacksNft || m.table == "" {
		return "", errNoNft
	}
	return m.table, nil
}

func (m *machine) Delete() error {
	m.fake(func() { m.table = "" })
	return nil
}

type fakeEngine struct{ *machine }

func (e fakeEngine) Managers(context.Context) ([]string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.engineManagers, nil
}

func (fakeEngine) ForwardingOff() bool { return false }

func (fakeEngine) Backend() skep.HostNetwork_FirewallBackend { return skep.HostNetwork_IPTABLES }

func (e fakeEngine) InspectRules(context.Context) (RuleFaults, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return RuleFaults{Missing: e.rulesMissing, Hanging: e.hanging}, nil
}

// advance lets fake time pass.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}
