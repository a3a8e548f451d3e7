package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/client"
	"skep/internal/testing/badinput"
	"skep/manager/caserver"
	"skep/manager/issuer"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/loop"

	"google.golang.org/protobuf/proto"
)

const (
	clusterID = "thecluster"
	lifetime  = 24 * time.Hour
	day       = 24 * time.Hour
)

// swarm is the CA part of a manager, in fake time on an in-memory network.
type swarm struct {
	root     *ca.Root
	signer   *ca.Signer
	store    *store.Store
	listener *bufconn.Listener
}

// newSwarm initializes a swarm whose manager certificate lasts as long as the root.
func newSwarm(t *testing.T) *swarm {
	t.Helper()
	root, keyPEM, cert, err := ca.Bootstrap(clusterID, "manager", time.Now(), 1000*day)
	if err != nil {
		t.Fatal(err)
	}
	rootCA, err := ca.NewRootCA(root, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ca.NewSigner(root, keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	s := &swarm{root: root, signer: signer, store: store.NewLocal(store.Config{}), listener: bufconn.Listen(1 << 20)}
	s.write(t, func(tx *store.Tx) error {
		return errors.Join(
			tx.Create(&api.Cluster{Id: clusterID, RootCa: rootCA, Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default"}}}),
			tx.Create(&api.Node{Id: "manager", Role: api.NodeRole_MANAGER}),
		)
	})
	g, err := rpc.NewServer(
		rpc.Config{Credentials: ca.NewIdentity(root, cert, nil).ServerCredentials(), Authorizer: rpc.NewMembers(s.store, clusterID)},
		caserver.New(caserver.Config{Store: s.store, ClusterID: clusterID}).Register,
		New(Config{Store: s.store, ClusterID: clusterID}).Register)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- g.Serve(s.listener) }()
	runner := loop.NewRunner(loop.Config{
		Store: s.store, Loops: []loop.Any{issuer.New(issuer.Config{ClusterID: clusterID}).Loop()},
		NewID: func() string { return model.NewID(rand.Reader) }, Rand: mathrand.New(mathrand.NewPCG(1, 1)),
	})
	ctx, cancel := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- runner.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ran
		runner.Close()
		g.Stop()
		<-served
	})
	return s
}

func (s *swarm) write(t *testing.T, f func(*store.Tx) error) {
	t.Helper()
	if err := s.store.Update(context.Background(), f); err != nil {
		t.Fatal(err)
	}
}

// node creates a node whose certificate is valid from now.
func (s *swarm) node(t *testing.T, id string, role api.NodeRole) *ca.Identity {
	t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := key.Request()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := s.signer.Sign(csr, ca.Subject{NodeID: id, Org: clusterID, Role: role}, time.Now(), lifetime)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.NewCertificate(s.root, chain, key)
	if err != nil {
		t.Fatal(err)
	}
	s.write(t, func(tx *store.Tx) error {
		return tx.Create(&api.Node{Id: id, Role: role, Spec: &api.NodeSpec{Membership: api.NodeSpec_ACCEPTED, DesiredRole: role},
			Certificate: &api.Certificate{Csr: csr, Cn: id, Role: role, Certificate: chain, Status: &api.IssuanceStatus{State: api.IssuanceStatus_ISSUED}}})
	})
	return ca.NewIdentity(s.root, cert, nil)
}

func (s *swarm) joiner() *client.Joiner {
	return &client.Joiner{
		Managers: client.NewManagers("manager:1"), Version: "test",
		Dial: func(ctx context.Context, _ string) (net.Conn, error) { return s.listener.DialContext(ctx) },
	}
}

// Fault 22, certificates: nodes were down until after their certificates expired.
func TestExpiredCertificateIsRenewed(t *testing.T) {
	t.Parallel()
	for _, role := range []api.NodeRole{api.NodeRole_WORKER, api.NodeRole_MANAGER} {
		t.Run(role.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSwarm(t)
				n := s.node(t, "n", role)
				time.Sleep(80 * day)
				if _, _, err := s.joiner().Renew(t.Context(), n, n.Certificate().Key()); model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "expired") {
					t.Errorf("normal renewal with an expired certificate: %v", err)
				}
				root, cert, err := s.joiner().Recover(t.Context(), n, n.Certificate().Key())
				if err != nil {
					t.Fatal(err)
				}
				if cert.NodeID != "n" || cert.Role != role || cert.ClusterID != clusterID || cert.Valid(time.Now()) != nil {
					t.Errorf("recovered as %s, %s of %s", cert.NodeID, cert.Role, cert.ClusterID)
				}
				n.Replace(root, cert)
				if _, next, err := s.joiner().Renew(t.Context(), n, n.Certificate().Key()); err != nil || next.NodeID != "n" {
					t.Errorf("normal renewal after recovery: %v", err)
				}
				if got := s.store.Read().Nodes.Len(); got != 2 {
					t.Errorf("%d nodes, want the manager and the one that came back", got)
				}
			})
		})
	}
}

func TestRecoveryUsesStoredRole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		n := s.node(t, "n", api.NodeRole_MANAGER)
		time.Sleep(10 * day)
		if _, err := store.Edit(t.Context(), s.store, "n", nil, func(n *api.Node) error { n.Role = api.NodeRole_WORKER; return nil }); err != nil {
			t.Fatal(err)
		}
		if _, cert, err := s.joiner().Recover(t.Context(), n, n.Certificate().Key()); err != nil || cert.Role != api.NodeRole_WORKER {
			t.Errorf("a manager that was demoted while it was down: %v", err)
		}
	})
}

func TestRecoveryRejectsWrongIdentity(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		n := s.node(t, "n", api.NodeRole_WORKER)
		gone := s.node(t, "gone", api.NodeRole_WORKER)
		removed := s.node(t, "removed", api.NodeRole_WORKER)
		s.write(t, func(tx *store.Tx) error {
			r, err := model.NewRemovedNode("removed", nil)
			return errors.Join(err, tx.Create(r), tx.Remove(store.KindNode, "gone"))
		})
		time.Sleep(10 * day)
		srv := New(Config{Store: s.store, ClusterID: clusterID})
		request := func(k ca.Key) []byte {
			csr, err := k.Request()
			if err != nil {
				t.Fatal(err)
			}
			return csr
		}
		other, err := ca.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		before := s.store.Read().Version()
		var words []string
		for _, test := range []struct {
			name, id string
			csr      []byte
			kind     model.Kind
		}{
			{"another key", "n", request(other), model.Denied},
			{"the key of another node", "n", request(gone.Certificate().Key()), model.Denied},
			{"a node that is gone", "gone", request(gone.Certificate().Key()), model.Denied},
			{"a node that was removed", "removed", request(removed.Certificate().Key()), model.Denied},
			{"unknown node", "never", request(other), model.Denied},
			{"a node without a certificate", "manager", request(other), model.Denied},
			{"no node", "", request(other), model.Invalid},
			{"a huge ID", strings.Repeat("x", 1<<20), request(other), model.Invalid},
			{"no request", "n", nil, model.Invalid},
			{"garbage", "n", []byte("garbage"), model.Invalid},
			{"garbage for an unknown node", "never", []byte("garbage"), model.Invalid},
			{"a certificate for a request", "n", n.Certificate().PEM(), model.Invalid},
		} {
			_, err := srv.Renew(t.Context(), &skep.RecoveryRequest{NodeId: test.id, Csr: test.csr})
			if model.KindOf(err) != test.kind || err == nil {
				t.Errorf("%s: %v (kind %d), want kind %d", test.name, err, model.KindOf(err), test.kind)
			}
			if test.kind == model.Denied {
				words = append(words, strings.ReplaceAll(err.Error(), "node "+test.id+":", "node X:"))
			}
		}
		for _, w := range words {
			if w != words[0] {
				t.Errorf("the error reveals the rejection reason:\n%s\n%s", w, words[0])
			}
		}
		if after := s.store.Read().Version(); after != before {
			t.Error("a rejected request changed the store")
		}
		if _, _, err := s.joiner().Recover(t.Context(), n, n.Certificate().Key()); err != nil {
			t.Errorf("valid recovery: %v", err)
		}
	})
}

func TestRecoveryWindow(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		after    time.Duration // time since the certificate expired
		want     model.Kind
		wantText string
	}{
		"not yet valid":        {-lifetime - 2*time.Hour, 0, ""},
		"long before":          {-12 * time.Hour, 0, "-----BEGIN CERTIFICATE"},
		"its clock runs ahead": {-30 * time.Minute, 0, ""},
		"just expired":         {time.Minute, 0, ""},
		"almost 90 days":       {90*day - time.Minute, 0, ""},
		"90 days":              {90 * day, model.Denied, "leave and join again"},
		"years":                {900 * day, model.Denied, "leave and join again"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSwarm(t)
				n := s.node(t, "n", api.NodeRole_WORKER)
				now := func() time.Time { return n.Certificate().NotAfter.Add(test.after) }
				csr, err := n.Certificate().Key().Request()
				if err != nil {
					t.Fatal(err)
				}
				resp, err := New(Config{Store: s.store, ClusterID: clusterID, Now: now}).Renew(t.Context(), &skep.RecoveryRequest{NodeId: "n", Csr: csr})
				if test.want == 0 {
					if err != nil || resp.GetNodeId() != "n" || !strings.HasPrefix(string(resp.GetCertificate()), test.wantText) || test.wantText == "" && len(resp.GetCertificate()) > 0 {
						t.Errorf("%v, %v", resp, err)
					}
				} else if model.KindOf(err) != test.want || !strings.Contains(err.Error(), test.wantText) {
					t.Errorf("error %v", err)
				}
			})
		})
	}
}

// Fault 10: the node could not save the issued certificate.
func TestUnsavedCertificateIsReturnedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		n := s.node(t, "n", api.NodeRole_WORKER)
		copied := n.Certificate().Key()
		time.Sleep(10 * day)
		recovered := func(key ca.Key) *ca.Certificate {
			t.Helper()
			_, cert, err := s.joiner().Recover(t.Context(), n, key)
			if err != nil {
				t.Fatal(err)
			}
			return cert
		}
		first, version := recovered(copied), s.store.Read().Version()
		if again := recovered(copied); string(again.PEM()) != string(first.PEM()) || s.store.Read().Version() != version {
			t.Error("the certificate or the store changed")
		}
		if _, err := store.Edit(t.Context(), s.store, "n", nil, func(n *api.Node) error {
			n.Certificate = model.Shallow(n.Certificate)
			n.Certificate.Status = &api.IssuanceStatus{State: api.IssuanceStatus_ROTATE}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		version = s.store.Read().Version()
		if next := recovered(copied); string(next.PEM()) != string(first.PEM()) || s.store.Read().Version() != version {
			t.Error("an impostor's request was accepted")
		}

		// The node renews with a new key and again fails to save the result.
		n.Replace(s.root, first)
		key, err := ca.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.joiner().Renew(t.Context(), n, key); err != nil {
			t.Fatal(err)
		}
		recovered(key)
		time.Sleep(10 * day)
		if _, _, err := s.joiner().Recover(t.Context(), n, copied); model.KindOf(err) != model.Denied {
			t.Errorf("with a copy of the old credentials: %v", err)
		}
		recovered(key)
	})
}

// Fault 49: the node retries after a lost response.
func TestRecoveryIsIdempotent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		n := s.node(t, "n", api.NodeRole_WORKER)
		time.Sleep(10 * day)
		csr, err := n.Certificate().Key().Request()
		if err != nil {
			t.Fatal(err)
		}
		srv := New(Config{Store: s.store, ClusterID: clusterID})
		ask := func() {
			t.Helper()
			if _, err := srv.Renew(t.Context(), &skep.RecoveryRequest{NodeId: "n", Csr: csr}); err != nil {
				t.Fatal(err)
			}
		}
		ask()
		ask()
		synctest.Wait() // wait for signing
		version := s.store.Read().Version()
		ask()
		if s.store.Read().Version() != version {
			t.Error("a repeated request wrote something")
		}
	})
}

func TestRecoveryIsRateLimitedPerAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		srv := New(Config{Store: s.store, ClusterID: clusterID})
		key, err := ca.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		csr, err := key.Request()
		if err != nil {
			t.Fatal(err)
		}
		ask := func(id rpc.Identity) model.Kind {
			_, err := srv.Renew(rpc.WithCaller(t.Context(), id), &skep.RecoveryRequest{NodeId: "n", Csr: csr})
			return model.KindOf(err)
		}
		taken := 0
		for port := range 3 * burst {
			if ask(rpc.Identity{Addr: fmt.Sprintf("10.0.0.1:%d", port)}) != model.Exhausted {
				taken++
			}
		}
		if taken != burst {
			t.Errorf("%d requests were taken at once, want %d", taken, burst)
		}
		if ask(rpc.Identity{Addr: "10.0.0.2:1"}) != model.Denied || ask(rpc.Identity{Addr: "10.0.0.1:1", Local: true}) != model.Denied {
			t.Error("the limit affected another address")
		}
		time.Sleep(refillInterval)
		if ask(rpc.Identity{Addr: "10.0.0.1:1"}) != model.Denied || ask(rpc.Identity{Addr: "10.0.0.1:1"}) != model.Exhausted {
			t.Errorf("want exactly one more request allowed after %v", refillInterval)
		}
		for i := range 3 * maxHosts {
			srv.limit.allow(fmt.Sprintf("%d.%d.0.9:1", i>>8, i&255), time.Now())
		}
		if len(srv.limit.byHost) > maxHosts+1 {
			t.Errorf("%d addresses are still tracked", len(srv.limit.byHost))
		}
	})
}

// A sole manager, or every manager after a long full shutdown, issues its own certificate from
// local state.
func TestManagerSelfIssuesCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		n, worker := s.node(t, "n", api.NodeRole_MANAGER), s.node(t, "w", api.NodeRole_WORKER)
		time.Sleep(200 * day)
		i := issuer.New(issuer.Config{ClusterID: clusterID})
		version := s.store.Read().Version()
		_, cert, err := i.SelfIssue(t.Context(), s.store.Read(), n.Certificate())
		if err != nil {
			t.Fatal(err)
		}
		if cert.NodeID != "n" || cert.Role != api.NodeRole_MANAGER || cert.ClusterID != clusterID || cert.Valid(time.Now()) != nil || time.Until(cert.NotAfter) > ca.MinLifetime+time.Minute {
			t.Errorf("got %s, %s of %s, valid until %s", cert.NodeID, cert.Role, cert.ClusterID, cert.NotAfter)
		}
		if s.store.Read().Version() != version {
			t.Error("self-issuing wrote to the store")
		}
		n.Replace(s.root, cert)
		if _, renewed, err := s.joiner().Renew(t.Context(), n, n.Certificate().Key()); err != nil || renewed.Role != api.NodeRole_MANAGER {
			t.Errorf("normal renewal after self-issuing: %v", err)
		}
		if _, _, err := i.SelfIssue(t.Context(), s.store.Read(), worker.Certificate()); model.KindOf(err) != model.Denied {
			t.Errorf("a worker: %v", err)
		}
		if _, _, err := i.SelfIssue(t.Context(), store.NewLocal(store.Config{}).Read(), n.Certificate()); model.KindOf(err) != model.Unavailable {
			t.Errorf("an empty log: %v", err)
		}
	})
}

func TestMalformedRequests(t *testing.T) {
	t.Parallel()
	fresh := func(t testing.TB) badinput.Server {
		s := store.NewLocal(store.Config{})
		if err := s.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Create(&api.Node{Id: "n", Certificate: &api.Certificate{Certificate: []byte("garbage")}})
		}); err != nil {
			t.Fatal(err)
		}
		return badinput.Server{Impl: New(Config{Store: s, ClusterID: clusterID}), State: func() string { return fmt.Sprint(s.Read().Version()) }}
	}
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	csr, err := key.Request()
	if err != nil {
		t.Fatal(err)
	}
	badinput.Try(t, &skep.Recovery_ServiceDesc, fresh, []proto.Message{&skep.RecoveryRequest{NodeId: "n", Csr: csr}}, func(err error) bool {
		return model.KindOf(err) == model.Invalid || model.KindOf(err) == model.Denied || model.KindOf(err) == model.Exhausted
	})
}
