package manager

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/feature"
	"skep/model"
	"skep/raft/transport"
	"skep/store"
)

func TestCapabilityRequiresEveryMember(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		peer    *skep.Build
		wantErr string
	}{
		"newer peer":                {&skep.Build{Version: "9.0.0", Capabilities: []string{"future", feature.PairingCapability}}, ""},
		"peer lacks the capability": {&skep.Build{Version: "0.1.5"}, "upgrade the manager at 10.0.0.2:4242"},
		"peer reports no build":     {nil, "upgrade the manager at 10.0.0.2:4242"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSwarm()
				defer s.end()
				leader := s.leaderExpecting(t, "m2")
				if err := leader.features.Supported(feature.PairingCapability); err != nil {
					t.Fatalf("single manager: %v", err)
				}
				peer := s.add(t, "m2", "10.0.0.2", func(m *Manager) {
					var err error
					if m.transport, err = transport.New(transport.Config{Dial: m.cfg.Dial, Build: test.peer}); err != nil {
						t.Fatal(err)
					}
				})
				time.Sleep(5 * time.Second)

				wantCapabilityError(t, leader, test.wantErr)
				stop := &skep.OperateStackRequest{Stack: "app", Id: "id", Operation: skep.StackDeploy_STOP, Options: &skep.DeployOptions{}}
				if _, err := leader.services.stacks.Leader.OperateStack(t.Context(), stop); err == nil || !strings.Contains(err.Error(), "upgrade") {
					t.Errorf("a stop needs a capability that the peer lacks, but got %v", err)
				}
				for _, member := range leader.raftHealth().Members {
					if member.NodeID == "m2" && member.Version != test.peer.GetVersion() {
						t.Errorf("got version %q, want %q", member.Version, test.peer.GetVersion())
					}
				}
				// The leader connected before the peer knew the membership.
				wantCapabilityError(t, peer, "")
			})
		})
	}
}

func TestMemberThatNeverConnectedHasNoCapabilities(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		leader := s.leaderExpecting(t, "m2")
		if err := (group{leader}).AddMember(t.Context(), &api.RaftMember{RaftId: 2, NodeId: "m2", Addr: "10.0.0.2:4242"}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		wantCapabilityError(t, leader, "start or remove the manager at 10.0.0.2:4242")
		if err := (group{leader}).RemoveMember(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		wantCapabilityError(t, leader, "")
	})
}

// leaderExpecting starts the first manager and allows nodeID to join it.
func (s *swarm) leaderExpecting(t *testing.T, nodeID string) *Manager {
	t.Helper()
	m := s.add(t, "m1", "10.0.0.1")
	if err := m.AwaitServing(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.store.Update(t.Context(), func(tx *store.Tx) error {
		return tx.Create(&api.Node{
			Id: nodeID, Role: api.NodeRole_MANAGER, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			Spec: &api.NodeSpec{DesiredRole: api.NodeRole_MANAGER, Membership: api.NodeSpec_ACCEPTED},
		})
	}); err != nil {
		t.Fatal(err)
	}
	return m
}

func wantCapabilityError(t *testing.T, m *Manager, want string) {
	t.Helper()
	switch err := m.features.Supported(feature.PairingCapability); {
	case want == "" && err != nil:
		t.Errorf("unexpected error: %v", err)
	case want != "" && (model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), want)):
		t.Errorf("got %v, want a Precondition error containing %q", err, want)
	}
}
