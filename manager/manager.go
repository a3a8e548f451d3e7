package manager

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/featuregate"
	"skep/internal/access/userport/audit"
	"skep/internal/docker/takeover"
	"skep/internal/health/statemetrics"
	"skep/internal/sys/loghandler"
	"skep/internal/sys/version"
	"skep/internal/sys/vfs"
	"skep/manager/gossip"
	"skep/manager/issuer"
	"skep/manager/raftserver"
	"skep/model"
	"skep/raft"
	"skep/raft/transport"
	"skep/rpc"
	"skep/store"
	"skep/store/loop"
)

// Config configures a Manager. Identity, FS, Dir, RaftKey and Addr are required.
type Config struct {
	// Identity must have the manager role.
	Identity *ca.Identity
	// FS and Dir locate the raft log, which is encrypted with RaftKey.
	FS      vfs.FS
	Dir     string
	RaftKey [ca.RaftKeySize]byte
	// OldRaftKeys decrypt data written before an unfinished rotation to RaftKey.
	OldRaftKeys [][ca.RaftKeySize]byte
	// Addr is the advertised address.
	Addr string
	// Founding is set on the first manager until the swarm is initialized. A manager without Founding
	// or a raft log joins an existing cluster.
	Founding *Founding
	// Dial connects to another manager with this node's certificate. It may be nil for a single
	// manager.
	Dial func(addr string) (*grpc.ClientConn, error)
	// Connect opens raw connections to external CAs and receivers of notifications, and probes
	// unreachable peers. If nil, the former are dialed over TCP and peers are not probed.
	Connect func(ctx context.Context, network, addr string) (net.Conn, error)
	// Managers returns the known manager addresses. They are used to join and to find members whose
	// recorded address is stale.
	Managers func() []string
	// Opened, if set, is called with the raft ID once the log exists.
	Opened func(raftID uint64) error
	// Settled marks a node that was already in the swarm. It retries a rejected join instead of
	// exiting, so that a failed promotion does not stop a working node.
	Settled bool
	// ForceNew removes all other members, to recover from a permanent loss of quorum. Forced, if set,
	// is called on completion, before any other manager can join. The caller must not set ForceNew on
	// later starts, which would remove the new members.
	ForceNew bool
	Forced   func() error
	// Unforced explains why a requested --force-new-cluster was not applied, if so.
	Unforced string
	// PluginDir contains the NAME.sock sockets of CSI and secret plugins.
	PluginDir string
	// PluginEngine is the address of a Docker Engine whose managed plugins, registry mirrors and
	// insecure registries are used too. Optional.
	PluginEngine string
	// Gossip runs a gossip seed for Docker Engine workers.
	Gossip bool
	// GossipYields makes the seed leave its port to an engine on this machine.
	GossipYields bool
	// Paired is set if the node has its own engine, which serves as the seed instead.
	Paired bool
	// Takeover allows joining a raft group of Docker managers.
	Takeover bool
	// DescribeHost, if set, identifies this node's engine and sockets for a takeover.
	DescribeHost func(context.Context) (*skep.DescribeHostResponse, error)
	// Version is reported to other managers. It defaults to version.String().
	Version string
	// Upgraded, if set, is called once every manager runs a release, and again at later starts. From then on, earlier
	// releases must refuse this manager's state.
	Upgraded func(version.Release) error
	// Refused, if set, returns why the other managers reject this node, or "" if they do not.
	Refused func() string
	// Now is the clock for certificates and stored timestamps. It defaults to time.Now.
	Now func() time.Time
	Log *slog.Logger
	// Metrics is optional.
	Metrics prometheus.Registerer
}

// Manager is one manager of a swarm.
type Manager struct {
	cfg     Config
	store   *store.Store
	replica *replica
	// raft is nil until this manager has joined and received its raft ID.
	raft       atomic.Pointer[raft.Node]
	transport  *transport.Transport
	conns      peerPools
	versions   peerVersions
	features   *featuregate.Gate
	audit      *audit.Log
	divergence *divergence
	metrics    *loop.Metrics
	// stateMetrics is nil without Config.Metrics.
	stateMetrics *statemetrics.Collector
	// writes wakes monitorDisks.
	writes chan struct{}
	// nodes is a recent copy of the store's nodes that can be read without the store's lock.
	nodes atomic.Pointer[store.Table[*api.Node]]
	// serving is true while this manager is the leader and accepts leader requests.
	serving watched[bool]
	// leader is the current leader. It is this manager only while serving is true.
	leader watched[rpc.LeaderInfo]
	// joinStatus describes the progress of joining. It is empty once joined.
	joinStatus watched[string]
	// components returns the leader components for a new term.
	components func() []component
	// failure describes the last component failure, until a leader is serving again.
	failure watched[string]
	// forcing is true until Config.ForceNew has been carried out.
	forcing bool
	// stopping is closed when Run starts to shut down.
	stopping chan struct{}
	// removed is closed when this manager is removed from raft.
	removed  chan struct{}
	services services
	issuer   *issuer.Issuer
	seed     *gossip.Seed // nil unless Config.Gossip is set
	takeover *takeover.Server
	// mixed is true while the swarm has Docker managers.
	mixed atomic.Bool
	// release is the value of Release.
	release atomic.Uint32
	// dockerWeight is their selection weight while a takeover steers the nodes, and otherwise 0.
	dockerWeight atomic.Int64
}

// New opens the raft log, if one exists, and restores the store from it. Its errors are suitable
// for showing to an operator.
func New(cfg Config) (*Manager, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Dial == nil {
		cfg.Dial = func(addr string) (*grpc.ClientConn, error) {
			return nil, fmt.Errorf("connect to the manager at %s: no dialer is configured", addr)
		}
	}
	if cfg.Managers == nil {
		cfg.Managers = func() []string { return nil }
	}
	if cfg.Refused == nil {
		cfg.Refused = func() string { return "" }
	}
	if cfg.Forced == nil {
		cfg.Forced = func() error { return nil }
	}
	if cfg.Opened == nil {
		cfg.Opened = func(uint64) error { return nil }
	}
	if cfg.Upgraded == nil {
		cfg.Upgraded = func(version.Release) error { return nil }
	}
	if cfg.Version == "" {
		cfg.Version = version.String()
	}
	m := &Manager{cfg: cfg, forcing: cfg.ForceNew, stopping: make(chan struct{}), removed: make(chan struct{}), conns: peerPools{dial: cfg.Dial}}
	cfg.Log = slog.New(loghandler.NameNodes(cfg.Log.Handler(), m.hostname))
	m.cfg.Log = cfg.Log
	m.features = featuregate.NewGate(featuregate.Table(), m)
	m.versions.set(cfg.Identity.NodeID(), cfg.Version)
	m.writes = make(chan struct{}, 1)
	m.store = store.New(store.Config{Now: cfg.Now, Logger: cfg.Log, Metrics: cfg.Metrics})
	m.audit = audit.New(m.store, m.Leadership(), cfg.Log)
	m.divergence = newDivergence(version.BuildID(), group{m}.ID, group{m}.roster, func(index uint64, hash []byte) { m.transport.Announce(index, hash) }, cfg.Log)
	m.replica = &replica{store: m.store, compare: m.compareState}
	if cfg.Metrics != nil {
		if err := m.registerMetrics(cfg.Metrics); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	var err error
	if m.transport, err = transport.New(transport.Config{
		Build: &skep.Build{Version: cfg.Version}, Admit: m.checkPeer,
		Addr: cfg.Addr, Dial: cfg.Dial, Connect: cfg.Connect, Elsewhere: cfg.Managers, Log: cfg.Log, Metrics: cfg.Metrics,
		StockSnapshot: m.openDockerSnapshot,
	}); err != nil {
		return nil, err
	}
	exists, err := raft.Exists(cfg.FS, cfg.Dir)
	if err != nil {
		return nil, err
	}
	if cfg.ForceNew && !exists {
		return nil, fmt.Errorf("--force-new-cluster requires existing manager state, but there is no log in %s: use a manager's state directory, or omit the flag", cfg.Dir)
	}
	if exists || cfg.Founding != nil {
		if err := m.open(nil); err != nil {
			return nil, err
		}
	} else {
		m.joinStatus.set("joining the raft cluster")
	}
	external := &ca.External{Identity: cfg.Identity, Dial: cfg.Connect}
	m.issuer = issuer.New(issuer.Config{ClusterID: cfg.Identity.ClusterID(), Now: cfg.Now, External: external})
	m.services = m.newServices(external)
	m.takeover = m.newTakeoverServer()
	if cfg.Gossip && !cfg.Paired {
		m.seed = m.newSeed()
	}
	m.components = m.leaderComponents
	// Health checks can arrive before Run is called.
	m.setHealth(api.HealthCheckResponse_NOT_SERVING)
	return m, nil
}

// open opens or creates the raft log. join is nil unless this manager has just joined a cluster.
func (m *Manager) open(join *raft.JoinInfo) error {
	node, err := raft.New(raft.Config{
		FS: m.cfg.FS, Dir: m.cfg.Dir, Key: m.cfg.RaftKey, OldKeys: m.cfg.OldRaftKeys,
		NodeID: m.cfg.Identity.NodeID(), Addr: m.cfg.Addr, Join: join, ForceNew: m.cfg.ForceNew && join == nil, Transport: m.transport,
		StateMachine: m.replica, Log: m.cfg.Log, Metrics: m.cfg.Metrics,
	})
	if err != nil {
		return err
	}
	m.transport.Bind(node.ID(), host{node})
	m.store.SetLog(monitoredLog{node, m.writes})
	m.raft.Store(node)
	m.joinStatus.set("")
	return nil
}

// Store returns this manager's replica of the cluster state.
func (m *Manager) Store() *store.Store { return m.store }

// Initialized reports whether the swarm's cluster object is durable.
func (m *Manager) Initialized() bool {
	_, ok := m.store.Read().Clusters.Get(m.cfg.Identity.ClusterID())
	return ok
}

// Leadership returns the leader information that RPC servers use to route requests.
func (m *Manager) Leadership() rpc.Leadership { return leadership{m} }

// Leading reports whether this manager is serving as leader.
func (m *Manager) Leading() bool {
	serving, _ := m.serving.get()
	return serving
}

// AwaitServing blocks until this manager is serving as leader or ctx is done.
func (m *Manager) AwaitServing(ctx context.Context) error {
	for {
		serving, changed := m.serving.get()
		if serving {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// NotReadyReason explains why the manager is not ready, or returns "" if it is.
func (m *Manager) NotReadyReason() string {
	if joinStatus, _ := m.joinStatus.get(); joinStatus != "" {
		return joinStatus
	}
	if failure, _ := m.failure.get(); failure != "" {
		return failure
	}
	if leader, _ := m.leader.get(); leader == (rpc.LeaderInfo{}) {
		if err := m.checkMembers(); err != nil {
			return err.Error()
		}
		return "waiting for a leader to be elected"
	}
	return ""
}

// Joined reports whether this manager is a raft member with a log.
func (m *Manager) Joined() bool { return m.raft.Load() != nil }

// RotateRaftKey re-encrypts the raft log with key, which the caller must already have persisted.
// It returns once no file needs an older key. See raft.Node.RotateKey.
func (m *Manager) RotateRaftKey(ctx context.Context, key [ca.RaftKeySize]byte) error {
	node := m.raft.Load()
	if node == nil {
		return errNoLog()
	}
	return node.RotateKey(ctx, key)
}

// SelfIssue signs a one-hour certificate for this manager with the root CA in its local store. A
// manager whose certificate has expired uses it to reconnect to its peers.
func (m *Manager) SelfIssue(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	return m.issuer.SelfIssue(ctx, m.store.Read(), m.cfg.Identity.Certificate())
}

// IssueForEngine signs a certificate for the engine that is paired with this manager, and returns it with the root.
func (m *Manager) IssueForEngine(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	return m.issuer.IssueForEngine(ctx, m.store.Read(), m.cfg.Identity.NodeID())
}

// Run joins the cluster if necessary and then runs the manager. It returns nil when ctx is done,
// and raft.ErrRemoved if this manager was removed. It must be called at most once.
func (m *Manager) Run(ctx context.Context) error {
	// The leader health-checks a joining manager before adding it.
	m.services.health.Set(raftserver.PartRaft, api.HealthCheckResponse_SERVING)
	defer m.setHealth(api.HealthCheckResponse_NOT_SERVING)
	stopping := sync.OnceFunc(func() { close(m.stopping) })
	defer stopping()
	defer context.AfterFunc(ctx, stopping)()
	defer m.conns.close()
	if err := m.ensureMember(ctx); err != nil {
		return ignoreIfDone(ctx, err)
	}
	node := m.raft.Load()
	if err := m.cfg.Opened(node.ID()); err != nil {
		return errors.Join(fmt.Errorf("record raft membership: %w", err), node.Close())
	}
	m.setHealth(api.HealthCheckResponse_SERVING)

	// The transport must outlive raft, which transfers leadership during shutdown.
	transportCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	var transportGroup errgroup.Group
	transportGroup.Go(func() error { return m.transport.Run(transportCtx) })
	group.Go(func() error {
		err := node.Run(ctx)
		switch {
		case errors.Is(err, raft.ErrRemoved):
			close(m.removed)
		case err == nil && ctx.Err() == nil:
			err = errors.New("raft exited unexpectedly")
		}
		return err
	})
	group.Go(func() error { return m.leadWhenElected(ctx) })
	group.Go(func() error { m.watchLeader(ctx); return nil })
	group.Go(func() error { m.followHostnames(ctx); return nil })
	group.Go(func() error { m.publishAddress(ctx); return nil })
	group.Go(func() error { m.followTuning(ctx); return nil })
	group.Go(func() error { m.followRelease(ctx); return nil })
	group.Go(func() error { m.audit.Run(ctx); return nil })
	group.Go(func() error { m.services.images.Follow(ctx); return nil })
	group.Go(func() error { m.runGossip(ctx); return nil })
	group.Go(func() error { return m.divergence.Run(ctx) })
	if m.cfg.Takeover {
		group.Go(func() error { m.takeover.Run(ctx); return nil })
	}
	err := group.Wait()
	stop()
	return errors.Join(err, transportGroup.Wait())
}

// HandOver transfers leadership if this manager is the leader and another member can take over.
// It keeps running as a follower, so that in-flight writes learn their outcome.
func (m *Manager) HandOver(ctx context.Context) {
	if node := m.raft.Load(); node != nil {
		node.HandOver(ctx)
	}
}

// ensureMember joins the cluster unless the log shows that this manager already has.
func (m *Manager) ensureMember(ctx context.Context) error {
	if node := m.raft.Load(); node != nil {
		if node.Status().LastIndex > 0 {
			return nil
		}
		// The previous run stopped before receiving any entries, so the peers are unknown.
		m.raft.Store(nil)
		if err := node.Close(); err != nil {
			return err
		}
	}
	info, err := m.join(ctx)
	if err != nil {
		return err
	}
	return m.open(info)
}

// ignoreIfDone returns err unless ctx is done.
func ignoreIfDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // caused by shutdown
	}
	return err
}

func (m *Manager) setHealth(status api.HealthCheckResponse_ServingStatus) {
	m.services.health.Set(raftserver.PartRaft, status)
	m.services.health.Set(raftserver.PartControlAPI, status)
}

func newID() string { return model.NewID(rand.Reader) }
