package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/agent"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/ca"
	"skep/client"
)

// joiners is how many simulated agents join at once.
const joiners = 64

// fleet is a set of simulated agents. Each has a real certificate, connection
// and session, and a fake executor.
type fleet struct {
	nodes    map[string]bool
	sessions sessions
	stop     context.CancelFunc
	ended    sync.WaitGroup
	// received counts the tasks that have reached an agent.
	received atomic.Int64

	mu       sync.Mutex
	versions map[string]uint64 // see notify
}

// startFleet joins n agents to the managers at addrs and waits until all are ready.
func startFleet(ctx context.Context, control api.ControlClient, n int, addrs ...string) (*fleet, error) {
	token, err := workerToken(ctx, control)
	if err != nil {
		return nil, err
	}
	identities, err := joinAll(ctx, addrs[0], token, n)
	if err != nil {
		return nil, err
	}
	run, stop := context.WithCancel(ctx)
	f := &fleet{nodes: map[string]bool{}, stop: stop, versions: map[string]uint64{}}
	count := func(*api.Task) fake.Script {
		f.received.Add(1)
		return fake.Script{}
	}
	for i, id := range identities {
		// The agents share a process, which cannot complete all their handshakes at once.
		if err := f.awaitRegistered(ctx, i+1-joiners); err != nil {
			f.close()
			return nil, err
		}
		f.nodes[id.NodeID()] = true
		managers, previous := client.NewManagers(addrs...), ""
		a, err := agent.New(agent.Config{
			NodeID: id.NodeID(), Executor: fake.New(fake.Config{Script: count}), Hostname: fmt.Sprintf("bench-%d", i), Notify: f.notify,
			ManagerCount: func() int { return len(addrs) },
			Connect: func(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
				addr, _ := managers.Pick(rand.Float64(), previous) // addrs is not empty
				conn, err := client.Dial(addr, id.ClientCredentials(ca.ManagerOU))
				if err != nil {
					return nil, nil, err
				}
				return f.sessions.track(conn, id.NodeID()), func(registered bool, _ error) {
					previous = addr // like swarmd, prefer another manager next time
					if registered {
						managers.Succeeded(addr)
					} else {
						managers.Failed(addr)
					}
					_ = conn.Close()
				}, nil
			},
		})
		if err != nil {
			f.close()
			return nil, err
		}
		f.ended.Go(func() { _ = a.Run(run) }) // returns when the fleet is closed
	}
	if err := f.awaitReady(ctx, control); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *fleet) close() {
	f.stop()
	f.ended.Wait()
}

// leave stops the agents and removes their nodes. A manager that outlives the fleet would otherwise
// assign the next run's tasks to them until their heartbeats expire.
func (f *fleet) leave(ctx context.Context, control api.ControlClient) error {
	f.close()
	group, ctx := errgroup.WithContext(context.WithoutCancel(ctx))
	group.SetLimit(joiners)
	for id := range f.nodes {
		group.Go(func() error {
			_, err := control.RemoveNode(ctx, &api.RemoveNodeRequest{NodeId: id, Force: true})
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("remove the simulated nodes: %w", err)
	}
	return nil
}

// timeoutFor returns how long to wait for the manager to handle n agents or tasks.
func timeoutFor(n int) time.Duration { return 2*time.Minute + time.Duration(n)*50*time.Millisecond }

// awaitReady waits until every agent has registered, and then confirms that with the manager.
func (f *fleet) awaitReady(ctx context.Context, control api.ControlClient) error {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(len(f.nodes)))
	defer cancel()
	if err := f.awaitRegistered(ctx, len(f.nodes)); err != nil {
		return err
	}
	for {
		r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
		if err != nil {
			return fmt.Errorf("wait for the agents: %w", err)
		}
		ready := 0
		for _, n := range r.Nodes {
			if f.nodes[n.Id] && n.GetStatus().GetState() == api.NodeStatus_READY {
				ready++
			}
		}
		if ready == len(f.nodes) {
			return nil
		}
		if sleep(ctx, time.Second) != nil {
			return fmt.Errorf("only %d of %d agents are ready", ready, len(f.nodes))
		}
	}
}

func (f *fleet) awaitRegistered(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(n+joiners))
	defer cancel()
	for f.registered() < n {
		if err := sleep(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("only %d of %d agents have registered: %w", f.registered(), len(f.nodes), err)
		}
	}
	return nil
}

// notify records the version of a node at its first registration.
func (f *fleet) notify(message *api.SessionMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := message.GetNode(); n != nil && f.versions[n.GetId()] == 0 {
		f.versions[n.GetId()] = n.GetMeta().GetVersion().GetIndex()
	}
}

func (f *fleet) registered() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.versions)
}

// checkStayedReady fails if a node was written after its first registration. That shows a node that
// was marked down, even if it has returned since.
func (f *fleet) checkStayedReady(ctx context.Context, control api.ControlClient) error {
	r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := 0
	for _, n := range r.Nodes {
		if f.nodes[n.Id] && n.GetMeta().GetVersion().GetIndex() != f.versions[n.Id] {
			changed++
		}
	}
	if changed > 0 {
		return fmt.Errorf("%d of %d nodes did not stay ready", changed, len(f.nodes))
	}
	return nil
}

func workerToken(ctx context.Context, control api.ControlClient) (ca.Token, error) {
	r, err := control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return ca.Token{}, err
	}
	if len(r.Clusters) == 0 {
		return ca.Token{}, errors.New("the manager lists no cluster")
	}
	return ca.ParseToken(r.Clusters[0].GetRootCa().GetJoinTokens().GetWorker())
}

// joinAll obtains n node identities concurrently.
func joinAll(ctx context.Context, addr string, token ca.Token, n int) ([]*ca.Identity, error) {
	joiner := &client.Joiner{Managers: client.NewManagers(addr), Version: "swarmbench"}
	root, err := joiner.DownloadRoot(ctx, token.Digest)
	if err != nil {
		return nil, err
	}
	identities := make([]*ca.Identity, n)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(joiners)
	for i := range identities {
		group.Go(func() error {
			cert, err := joiner.RequestCertificate(ctx, root, token, api.NodeSpec_ACTIVE)
			if err == nil {
				identities[i] = ca.NewIdentity(root, cert, nil)
			}
			return err
		})
	}
	return identities, group.Wait()
}

// freeAddr returns a loopback address with a port that is free now.
func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}
