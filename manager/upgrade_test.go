package manager

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/raft/transport"
	"skep/store"
)

// internal/testing/upgrade has the tests with the programs of the previous release.

// settling is enough time for managers to connect, and for the leader to notice the end of an upgrade.
const settling = 10 * time.Second

// versionBehind returns a version of the release n before this one.
func versionBehind(n version.Release) string { return fmt.Sprintf("%s.0+1a2b3c4", version.Current-n) }

func TestNewSwarmRecordsItsRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		leader := s.leaderExpecting(t, "m2")
		wantRelease(t, leader, version.Current)
		marked := make(chan version.Release, 1)
		peer := s.add(t, "m2", "10.0.0.2", func(m *Manager) {
			m.cfg.Upgraded = func(r version.Release) error {
				select {
				case marked <- r:
				default:
				}
				return nil
			}
		})
		if got := <-marked; got != version.Current {
			t.Errorf("the new manager has marked its directory with %v", got)
		}
		wantRelease(t, peer, version.Current)
	})
}

func TestGateWaitsForEveryManager(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		s.version = versionBehind(1)
		leader := s.leaderExpecting(t, "m2")
		s.add(t, "m2", "10.0.0.2")
		time.Sleep(settling)
		upgrade := func(nodeID string) {
			leader.peerConnected(nodeID, &skep.Build{Version: version.String()})
			time.Sleep(settling)
		}
		upgrade("m1")
		wantRelease(t, leader, 0)

		// A manager that is down may be going back, even if it has run this release.
		if err := leader.store.Update(t.Context(), addManagerNode("m3")); err != nil {
			t.Fatal(err)
		}
		if err := (group{leader}).AddMember(t.Context(), &api.RaftMember{RaftId: 3, NodeId: "m3", Addr: "10.0.0.3:4242"}); err != nil {
			t.Fatal(err)
		}
		upgrade("m3")
		upgrade("m2")
		wantRelease(t, leader, 0)

		if err := (group{leader}).RemoveMember(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		time.Sleep(settling)
		wantRelease(t, leader, version.Current)
	})
}

func TestGateStaysClosedWhileAnEngineIsAManager(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		leader := s.leaderExpecting(t)
		engine := &api.Node{
			Id: "engine", Role: api.NodeRole_MANAGER, Spec: &api.NodeSpec{DesiredRole: api.NodeRole_MANAGER},
			Description: &api.NodeDescription{Engine: &api.EngineDescription{Plugins: []*api.PluginDescription{{Type: "Network", Name: "overlay"}}}},
		}
		// This is how a revert begins: the engine is not in raft yet.
		if err := leader.store.Update(t.Context(), func(tx *store.Tx) error {
			if err := tx.Create(engine); err != nil {
				return err
			}
			return featuregate.ForgetRelease(tx)
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(settling)
		wantRelease(t, leader, 0)
	})
}

func TestManagerThatIsTooOldCountsAsUnreachable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leaderVersion string
		build         *skep.Build
		want          string
	}{
		"the first release":              {versionBehind(1), nil, "all managers must be upgraded together"},
		"two releases behind":            {versionBehind(1), &skep.Build{Version: versionBehind(2)}, "all managers must be upgraded together"},
		"gone back after the last check": {"", &skep.Build{Version: versionBehind(1)}, "the managers of this swarm need Skep"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSwarm()
				defer s.end()
				s.version = c.leaderVersion
				leader := s.leaderExpecting(t, "m2")
				s.add(t, "m2", "10.0.0.2", func(m *Manager) { // it joins as an admitted version, and then reports the other
					var err error
					if m.transport, err = transport.New(transport.Config{Dial: m.cfg.Dial, Build: c.build}); err != nil {
						t.Fatal(err)
					}
				})
				time.Sleep(settling)

				wantPrecondition(t, leader.checkMembers(), c.want)
				for _, member := range leader.raftHealth().Members {
					refused := member.Reachability == api.RaftMemberStatus_UNREACHABLE && member.Version == c.build.GetVersion()
					if member.NodeID == "m2" && !refused {
						t.Errorf("the leader reports %+v", member)
					}
				}
			})
		})
	}
}

func TestPreviousReleaseCannotBecomeAManager(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm()
		defer s.end()
		leader := s.leaderExpecting(t, "m2")
		const want = "but the managers of this swarm need Skep"
		worker := &api.Node{Description: &api.NodeDescription{Hostname: "w1", Engine: &api.EngineDescription{
			EngineVersion: versionBehind(1), Plugins: []*api.PluginDescription{{Type: "Runtime", Name: "none"}},
		}}}
		wantPrecondition(t, leader.checkPromotion(worker), "node w1 runs Skep "+versionBehind(1)+", "+want)
		worker.Description.Engine.EngineVersion = ""
		paired := pair.WithRecord(worker, pair.Record{Engine: "engine"})
		wantPrecondition(t, leader.checkPromotion(paired), "node w1 runs Skep without a version, "+want)
		worker.Description.Engine.EngineVersion = version.String()
		if err := leader.checkPromotion(worker); err != nil {
			t.Error(err)
		}

		// A node that was promoted before the gate opened already has a manager's certificate.
		s.version = versionBehind(1)
		late := s.add(t, "m2", "10.0.0.2", func(m *Manager) { m.cfg.Settled = true })
		time.Sleep(settling)
		if reason := late.NotReadyReason(); !strings.Contains(reason, want) || !leader.Alone() {
			t.Errorf("the node says %q, and the members are %v", reason, group{leader}.Members())
		}
	})
}

// leaderExpecting starts the first manager and allows the given nodes to join it.
func (s *swarm) leaderExpecting(t *testing.T, nodeIDs ...string) *Manager {
	t.Helper()
	m := s.add(t, "m1", "10.0.0.1")
	if err := m.AwaitServing(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, nodeID := range nodeIDs {
		if err := m.store.Update(t.Context(), addManagerNode(nodeID)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func addManagerNode(nodeID string) func(*store.Tx) error {
	return func(tx *store.Tx) error {
		return tx.Create(&api.Node{
			Id: nodeID, Role: api.NodeRole_MANAGER, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			Spec: &api.NodeSpec{DesiredRole: api.NodeRole_MANAGER, Membership: api.NodeSpec_ACCEPTED},
		})
	}
}

func wantRelease(t *testing.T, m *Manager, want version.Release) {
	t.Helper()
	if stored := featuregate.RecordedRelease(m.store.Read()); stored != want || m.Release() != want {
		t.Fatalf("the store has release %v and the manager %v, want %v", stored, m.Release(), want)
	}
}

func wantPrecondition(t *testing.T, err error, want string) {
	t.Helper()
	if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want a Precondition error containing %q", err, want)
	}
}
