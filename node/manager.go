package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/api"
	"skep/ca"
	"skep/internal/network/firewall/firewallnode"
	"skep/internal/network/nftables"
	"skep/manager"
	"skep/raft"
	"skep/rpc"
)

// runManager runs a manager for as long as the node has that role, or until it has to advertise another address.
func (n *node) runManager(ctx context.Context) error {
	ctx, end := n.roleContext(ctx, api.NodeRole_MANAGER)
	defer end()
	remote, err := n.listenRemote(ctx)
	if err != nil {
		return ignoreCanceled(err)
	}
	metrics := &scopedRegisterer{Registerer: n.cfg.Metrics}
	defer metrics.unregisterAll()
	addr, awaited, err := n.managerAddr(ctx, remote.Addr())
	if err != nil {
		return errors.Join(err, remote.Close())
	}
	m, err := n.newManager(ctx, addr, metrics)
	if err != nil {
		return errors.Join(err, remote.Close())
	}
	defer n.role.clearManager()
	serving, stopWatching := n.untilOtherAddr(ctx, awaited)
	defer stopWatching()
	err = n.serveManager(serving, m, remote)
	switch {
	case n.leaving.await(ctx): // the state is deleted on exit
		return nil
	case !n.isManager():
		return nil // runWorker deletes the manager state
	case errors.Is(err, raft.ErrRemoved):
		return n.archiveRaftLog(ctx)
	}
	return err
}

// listenRemote returns the remote API listener. If the port is in use after a
// promotion, the node keeps running its tasks and retries until ctx is canceled.
func (n *node) listenRemote(ctx context.Context) (net.Listener, error) {
	if l := n.remote; l != nil {
		n.remote = nil
		return l, nil
	}
	l, err := n.machine.ListenRemote(n.cfg.Listen)
	if err == nil {
		return l, nil
	}
	err = n.stall(ctx, "this node was promoted but cannot listen on the manager port; retrying", err, func() (err error) {
		l, err = n.machine.ListenRemote(n.cfg.Listen)
		return err
	})
	if err == nil && l == nil {
		err = ctx.Err()
	}
	return l, err
}

func (n *node) newManager(ctx context.Context, addr string, metrics *scopedRegisterer) (*manager.Manager, error) {
	if err := n.adoptUnlockKey(ctx, addr); err != nil {
		return nil, err
	}
	keys, err := n.raftKeys()
	if err != nil {
		return nil, err
	}
	if err := n.checkAddrConflict(addr); err != nil {
		return nil, err
	}
	n.conn.seedManagerList(addr)
	force, ignoredReason, err := n.shouldForceNew(ctx)
	if err != nil {
		return nil, err
	}
	cfg := manager.Config{
		Identity: n.identity, FS: n.machine.FS, Dir: n.dir.join(raftDir), RaftKey: *keys.Write(), OldRaftKeys: keys.Read(),
		Addr: addr, Now: n.cfg.Now, Log: n.cfg.Log, Version: n.cfg.Version, Upgraded: n.dir.setFormat,
		Dial: n.conn.dialManager, Connect: n.machine.Dial, Managers: n.conn.otherManagers(addr), Opened: n.raftOpened, Refused: n.conn.denied, Settled: !n.joiningRaft,
		ForceNew: force, Forced: n.recordForced, Unforced: ignoredReason, PluginDir: n.cfg.PluginDir, Gossip: gossipEnabled(n.cfg.Gossip, addr),
		GossipYields: n.cfg.Gossip == "auto", Paired: n.engine != nil, PluginEngine: n.cfg.pluginEngine(),
		Takeover: n.tookPart.Load(), DescribeHost: n.describeHost,
	}
	if n.cfg.Metrics != nil {
		cfg.Metrics = metrics
	}
	if n.rootKey != nil {
		cfg.Founding = &manager.Founding{
			RootKey: n.rootKey, Availability: n.cfg.Availability,
			AddressPools: n.cfg.AddressPools, SubnetSize: n.cfg.SubnetSize, DataPathPort: n.cfg.DataPathPort, HoldData: n.cfg.HoldData,
		}
		cfg.Founding.Firewall = n.firewall != nil && nftables.Installed()
		if n.engine != nil {
			cfg.Founding.Routes = firewallnode.Routes()
			host, _ := splitOptionalPort(addr)
			cfg.Founding.MTU = n.foundingMTU(cmp.Or(n.cfg.DataPathAddr, host))
		}
		if n.cfg.AutoLock {
			if cfg.Founding.UnlockKey, err = ca.NewUnlockKey(); err != nil {
				return nil, err
			}
		}
	}
	m, err := manager.New(cfg)
	if err != nil {
		return nil, err
	}
	n.hadRole = true
	n.role.addr.Store(&addr)
	n.role.manager.Store(m)
	return m, nil
}

// serveManager runs m and its servers until ctx is canceled or one of them fails. The
// servers stop last, because a leadership transfer needs them.
func (n *node) serveManager(ctx context.Context, m *manager.Manager, remote net.Listener) error {
	running, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	group, running := errgroup.WithContext(running)
	gate := &rpc.Gate{}
	cfg := n.socketConfig()
	cfg.Leadership, cfg.Addr, cfg.Gate = m.Leadership(), *n.role.addr.Load(), gate
	cfg.Screen, cfg.Guard = m.Screen, m.Guard()
	self, err := n.socket.dial()
	if err != nil {
		return errors.Join(err, remote.Close())
	}
	defer self.Close()
	stopLocal, err := n.socket.serve(group, cfg, n.registerLocal, m.RegisterLocal, n.dashboardPages(running, self))
	if err != nil {
		return errors.Join(err, remote.Close())
	}
	server, err := n.remoteServer(m, gate)
	if err != nil {
		return errors.Join(err, stopLocal(abortTimeout), remote.Close())
	}
	stopUsers, err := n.serveUsers(ctx, m, cfg)
	if err != nil {
		server.Stop()
		return errors.Join(err, stopLocal(abortTimeout), remote.Close())
	}
	n.role.markStarted()
	group.Go(func() error {
		if err := server.Serve(rpc.LimitConnections(remote, n.machine.MaxFiles, m.IsManagerHost, n.cfg.Log)); !errors.Is(err, grpc.ErrServerStopped) {
			return err
		}
		return nil
	})
	ran := make(chan struct{})
	group.Go(func() error {
		defer close(ran)
		return m.Run(running)
	})
	if n.rootKey != nil {
		group.Go(func() error { return n.removeBootstrapKey(running, m) })
	}
	n.startLocker(running, m, group.Go)
	select {
	case <-ctx.Done():
		n.quiesce(m, gate)
	case <-running.Done(): // a component failed; group.Wait returns its error
	}
	end()
	<-ran
	drain(server, abortTimeout)
	// If the node is leaving, keep the control socket open for progress messages. The
	// agent reports its stopping tasks to the remaining managers.
	n.role.clearManager()
	n.leaving.await(ctx)
	stopUsers()
	err = stopLocal(abortTimeout)
	return errors.Join(ignoreCanceled(group.Wait()), err)
}

// quiesce transfers leadership, if possible, and waits for in-flight requests, so that
// stopping the manager fails none of them.
func (n *node) quiesce(m *manager.Manager, gate *rpc.Gate) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	m.HandOver(ctx)
	gate.Close(ctx)
}

func (n *node) remoteServer(m *manager.Manager, gate *rpc.Gate) (*grpc.Server, error) {
	return rpc.NewServer(rpc.Config{
		Credentials: n.identity.ServerCredentials(),
		Authorizer:  rpc.NewMembers(m.Store(), n.identity.ClusterID()),
		Leadership:  m.Leadership(),
		Addr:        *n.role.addr.Load(),
		Gate:        gate,
		Screen:      m.Screen,
		Guard:       m.Guard(),
		Heard:       m.Heard,
		Refused:     m.Refused,
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	}, m.Register)
}

// removeBootstrapKey deletes bootstrapKeyFile once the store holds the root key.
func (n *node) removeBootstrapKey(ctx context.Context, m *manager.Manager) error {
	if err := m.AwaitServing(ctx); err != nil {
		return ignoreCanceled(err)
	}
	if err := n.dir.remove(certificatesDir, bootstrapKeyFile); err != nil {
		return fmt.Errorf("remove the temporary root CA key: %w", err)
	}
	n.rootKey = nil
	return nil
}

// gossipEnabled resolves a Config.Gossip mode for a manager that advertises addr.
func gossipEnabled(mode, addr string) bool {
	host, err := netip.ParseAddrPort(addr)
	return mode == "on" || mode == "auto" && (err != nil || !host.Addr().IsLoopback())
}

// checkAddrConflict rejects advertising the address of the only manager that this node
// could join.
func (n *node) checkAddrConflict(addr string) error {
	had, err := n.dir.has(raftDir)
	if err != nil || had || n.rootKey != nil || len(n.managers.Peers()) == 0 || len(n.conn.otherManagers(addr)()) > 0 {
		return err
	}
	return fmt.Errorf("advertised address %s belongs to the only other known manager: give --advertise-remote-api an address of this machine, and --listen-remote-api a port of its own", addr)
}
