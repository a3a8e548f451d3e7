package manager

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"skep/api"
	"skep/ca"
	"skep/internal/sys/vfs"
	"skep/internal/testing/memnet"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// swarm is a set of managers, each on its own host.
type swarm struct {
	net     *memnet.Net
	root    *ca.Root
	rootKey []byte
	cluster string
	ended   map[*Manager]chan error
	stop    []func()
	// version is that of the managers that are added from now on. Empty means this build's.
	version string
}

func newSwarm() *swarm {
	return &swarm{net: memnet.New(1), cluster: model.NewID(rand.Reader), ended: map[*Manager]chan error{}}
}

// add starts a manager. The first one bootstraps the swarm and later ones join it.
func (s *swarm) add(t *testing.T, name, ip string, prepare ...func(*Manager)) *Manager {
	t.Helper()
	bootstraps := s.root == nil
	now := time.Now()
	if bootstraps {
		var err error
		if s.root, s.rootKey, err = ca.NewRoot(now); err != nil {
			t.Fatal(err)
		}
	}
	id := s.identity(t, name, now)
	host := s.net.AddHost(name, ip)
	cfg := Config{
		Identity: id, FS: vfs.NewMem(), Dir: "raft", Version: s.version, Addr: ip + ":4242", Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Dial: func(addr string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(id.ClientCredentials(ca.ManagerOU)),
				grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return host.DialContext(ctx, "tcp", addr) }))
		},
	}
	_, _ = rand.Read(cfg.RaftKey[:]) // never fails
	if bootstraps {
		cfg.Founding = &Founding{RootKey: s.rootKey}
	} else {
		cfg.Managers = func() []string { return []string{"10.0.0.1:4242"} }
	}
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range prepare {
		f(m)
	}
	s.run(t, m, host, id.ServerCredentials())
	return m
}

func (s *swarm) identity(t *testing.T, name string, now time.Time) *ca.Identity {
	t.Helper()
	signer, err := ca.NewSigner(s.root, s.rootKey)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	request, err := key.Request()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := signer.Sign(request, ca.Subject{NodeID: name, Org: s.cluster, Role: api.NodeRole_MANAGER}, now, ca.DefaultLifetime)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.NewCertificate(s.root, chain, key)
	if err != nil {
		t.Fatal(err)
	}
	return ca.NewIdentity(s.root, cert, time.Now)
}

func (s *swarm) run(t *testing.T, m *Manager, host *memnet.Host, creds credentials.TransportCredentials) {
	t.Helper()
	server, err := rpc.NewServer(rpc.Config{
		Credentials: creds, Authorizer: rpc.NewMembers(m.store, s.cluster), Leadership: m.Leadership(),
		Addr: m.cfg.Addr, Now: time.Now, Log: m.cfg.Log,
	}, m.Register)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := host.Listen("tcp", "0.0.0.0:4242")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	s.ended[m] = ended
	go func() { ended <- m.Run(ctx) }()
	s.stop = append(s.stop, func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("a manager exited with %v", err)
		}
		server.Stop()
		<-served
	})
}

// end stops all managers. None may have exited earlier.
func (s *swarm) end() {
	for _, stop := range s.stop {
		stop()
	}
}

// addFailingComponent adds a leader component that fails with each error sent to the returned
// channel.
func addFailingComponent(m *Manager) chan<- error {
	errs := make(chan error)
	real := m.components
	m.components = func() []component {
		return append(real(), component{"canary", func(ctx context.Context) error {
			select {
			case err := <-errs:
				return err
			case <-ctx.Done():
				return nil
			}
		}})
	}
	return errs
}

var errDied = errors.New("the canary died")

func TestComponentFailureTransfersLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		var failures chan<- error
		m1 := s.add(t, "m1", "10.0.0.1", func(m *Manager) { failures = addFailingComponent(m) })
		if err := m1.AwaitServing(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := m1.store.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Create(&api.Node{
				Id: "m2", Role: api.NodeRole_MANAGER, Status: &api.NodeStatus{State: api.NodeStatus_READY},
				Spec: &api.NodeSpec{DesiredRole: api.NodeRole_MANAGER, Membership: api.NodeSpec_ACCEPTED},
			})
		}); err != nil {
			t.Fatal(err)
		}
		m2 := s.add(t, "m2", "10.0.0.2")
		for len((group{m1}).status().Members) < 2 || len((group{m1}).status().Learners) > 0 {
			<-m1.raft.Load().Changed()
		}
		<-time.After(time.Second) // let m2 learn that it is a voter
		failures <- errDied
		if err := m2.AwaitServing(within(t, 2*time.Second)); err != nil {
			t.Fatalf("the other manager does not lead: %v", err)
		}
		<-time.After(10 * time.Second)
		if leader, _ := m1.leader.get(); m1.Leading() || leader.NodeID != "m2" {
			t.Errorf("m1 reports leader %q, leading %t; want m2, false", leader.NodeID, m1.Leading())
		}
		if err := m2.store.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Create(&api.Config{Id: "c", Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: "c"}}})
		}); err != nil {
			t.Error(err)
		}
		// Only connections to members are kept.
		was, err := m1.conns.get("10.0.0.9:4242")
		if err != nil {
			t.Fatal(err)
		}
		is, err := m1.conns.get("10.0.0.2:4242")
		if err != nil {
			t.Fatal(err)
		}
		m2.HandOver(t.Context())
		if err := m1.AwaitServing(within(t, 10*time.Second)); err != nil {
			t.Errorf("no leadership after re-election: %v", err)
		}
		<-time.After(drainTimeout + time.Second)
		if !isClosed(was) || isClosed(is) {
			t.Errorf("closed: non-member connection %t, member connection %t; want only the first", isClosed(was), isClosed(is))
		}
	})
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestSingleManagerRestartsComponentsWithBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		var failures chan<- error
		m := s.add(t, "m1", "10.0.0.1", func(m *Manager) { failures = addFailingComponent(m) })
		for i, want := range []time.Duration{0, minRestartDelay, 2 * minRestartDelay, 4 * minRestartDelay, 8 * minRestartDelay, 16 * minRestartDelay, maxRestartDelay, maxRestartDelay} {
			if err := m.AwaitServing(t.Context()); err != nil {
				t.Fatal(err)
			}
			failure := time.Now()
			failures <- errDied
			synctest.Wait()
			if want > 0 {
				if m.Leading() || !strings.Contains(m.NotReadyReason(), "canary: the canary died") || !strings.Contains(m.Leadership().Absence(), "the canary died") {
					t.Errorf("failure %d: Leading = %t, NotReadyReason = %q, Absence = %q", i, m.Leading(), m.NotReadyReason(), m.Leadership().Absence())
				}
			}
			if err := m.AwaitServing(t.Context()); err != nil {
				t.Fatal(err)
			}
			if pause := time.Since(failure); pause < want || pause > want+time.Second/2 {
				t.Errorf("failure %d: restarted after %v, want %v", i, pause, want)
			}
		}
		// The backoff resets after a stable period.
		<-time.After(stableAfter + time.Second)
		failure := time.Now()
		failures <- context.Canceled // counts as a failure, because the component was not stopped
		synctest.Wait()
		if err := m.AwaitServing(t.Context()); err != nil {
			t.Fatal(err)
		}
		if pause := time.Since(failure); pause > minRestartDelay/2 || m.NotReadyReason() != "" {
			t.Errorf("after a stable period: restarted after %v, NotReadyReason = %q", pause, m.NotReadyReason())
		}
	})
}

func TestLogWithoutClusterIsFatal(t *testing.T) {
	t.Parallel()
	m := newUnstartedManager(t)
	if err := m.raft.Load().Close(); err != nil {
		t.Fatal(err)
	}
	cfg := m.cfg
	cfg.Founding = nil // simulate lost bootstrap data
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "contains no cluster") {
		t.Errorf("Run returned %v", err)
	}
}
