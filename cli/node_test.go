package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/cli/command"
	"skep/internal/health/insight"
	"skep/store"
)

// join adds a node to raft as a learner.
func (s *swarm) join(id string, raftID uint64, match uint64) {
	s.locked(func() {
		s.raft.Members = append(s.raft.Members, insight.Member{RaftID: raftID, NodeID: id, Addr: addrOf(int(raftID)), Learner: true, Reachability: api.RaftMemberStatus_REACHABLE, Match: match})
	})
}

// member edits a node's raft status.
func (s *swarm) member(id string, change func(*insight.Member)) {
	s.locked(func() {
		for i := range s.raft.Members {
			if s.raft.Members[i].NodeID == id {
				change(&s.raft.Members[i])
			}
		}
	})
}

// depart removes a node from raft.
func (s *swarm) depart(id string) {
	s.locked(func() {
		var left []insight.Member
		for _, m := range s.raft.Members {
			if m.NodeID != id {
				left = append(left, m)
			}
		}
		s.raft.Members = left
	})
}

func (s *swarm) becomes(id string, role api.NodeRole) func() {
	return func() { s.editNode(id, func(n *api.Node) { n.Role = role }) }
}

func TestPromoteWaitsForVoter(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		s.after(1*time.Second, s.becomes("w1", api.NodeRole_MANAGER))
		s.after(2*time.Second, func() { s.join("w1", 2, 40) })
		s.after(3*time.Second, func() { s.member("w1", func(m *insight.Member) { m.Match = 99 }) })
		s.after(4*time.Second, func() { s.member("w1", func(m *insight.Member) { m.Match = 100 }) })
		s.after(5*time.Second, func() { s.member("w1", func(m *insight.Member) { m.Learner = false }) })
		start := time.Now()
		r := s.ctl("node", "promote", "host-w1")
		r.expect(t, command.ExitOK, "host-w1: obtaining a manager certificate\n",
			"host-w1: joining the raft group\n", "host-w1: catching up: 60 entries to go\n",
			"host-w1: catching up: 1 entry to go; timeout in 9m57s\n", "host-w1: catching up; timeout in ", "host-w1: is a voting manager\n")
		if waited := time.Since(start); waited != 5*time.Second || r.out != "" {
			t.Errorf("returned after %s with %q, want 5s and nothing", waited, r.out)
		}
		s.ctl("node", "promote", "w1").expect(t, command.ExitError, "Error: node host-w1 is already a manager\n")
	})
}

func TestNodeUpdateRetriesOnConflict(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		s.meanwhile = func() { s.editNode("w1", func(n *api.Node) { n.Status.Message = "registered" }) }
		s.ctl("node", "drain", "w1").expect(t, command.ExitOK)
		if n := s.nodeNow("w1"); n.Spec.Availability != api.NodeSpec_DRAIN || n.Status.Message != "registered" {
			t.Errorf("got %v, want both changes", n)
		}
	})
}

func TestPromoteAlreadyInProgress(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		s.ctl("node", "promote", "w1", "--detach").expect(t, command.ExitOK)
		version := s.nodeNow("w1").Meta.Version.Index
		s.ctl("node", "promote", "w1", "--timeout", "3s").expect(t, command.ExitTimeout,
			"Error: timed out after 3s waiting for node host-w1 to become a voting manager: obtaining a manager certificate\nThe operation continues, see 'swarmctl node inspect host-w1'.")
		if n := s.nodeNow("w1"); n.Meta.Version.Index != version || n.Spec.DesiredRole != api.NodeRole_MANAGER {
			t.Errorf("the node was written again: %v", n)
		}
	})
}

func TestPromoteSeveralNodes(t *testing.T) {
	bubble(t, 1, 2, func(t *testing.T, s *swarm) {
		for i, id := range []string{"w1", "w2"} {
			s.after(time.Second, s.becomes(id, api.NodeRole_MANAGER))
			s.after(time.Second, func() { s.join(id, uint64(i+2), 100) })
			s.after(2*time.Second, func() { s.member(id, func(m *insight.Member) { m.Learner = false }) })
		}
		start := time.Now()
		s.ctl("node", "promote", "w1", "w2", "nobody").expect(t, command.ExitNotFound, "host-w1: is a voting manager\n",
			"host-w2: is a voting manager\n", `node "nobody" not found`)
		if waited := time.Since(start); waited != 2*time.Second {
			t.Errorf("took %s, want 2s for both", waited)
		}
	})
}

func TestPromoteReportsObstacles(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		s.editNode("w1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		s.after(1*time.Second, func() { s.locked(func() { s.err = noLeader() }) })
		s.after(2*time.Second, func() { s.locked(func() { s.err = nil }) })
		s.after(3*time.Second, func() {
			s.editNode("w1", func(n *api.Node) { n.Spec.DesiredRole = api.NodeRole_WORKER })
		})
		s.ctl("node", "promote", "w1").expect(t, command.ExitFailed, "host-w1: waiting for the node: it is down\n",
			"host-w1: waiting for a manager: no manager leads", "Error: node host-w1 was demoted while waiting")
		s.after(time.Second, func() { s.write(func(tx *store.Tx) error { return tx.Remove(store.KindNode, "w1") }) })
		s.ctl("node", "promote", "w1").expect(t, command.ExitNotFound, "Error: node host-w1 was removed while waiting")
	})
}

func TestPromoteInterrupted(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		ctx, cancel := context.WithCancel(t.Context())
		s.after(time.Second, cancel)
		s.with(ctx, "", "node", "promote", "w1").expect(t, command.ExitInterrupted,
			"interrupted; the operation continues in the background, see 'swarmctl node inspect host-w1'")
		if s.nodeNow("w1").Spec.DesiredRole != api.NodeRole_MANAGER {
			t.Error("the promotion was reverted")
		}
	})
}

func TestDemoteWaitsForWorker(t *testing.T) {
	bubble(t, 3, 1, func(t *testing.T, s *swarm) {
		s.after(1*time.Second, func() { s.locked(func() { s.raft.Leader = 2 }) })
		s.after(2*time.Second, func() { s.depart("m1") })
		s.after(3*time.Second, s.becomes("m1", api.NodeRole_WORKER))
		s.ctl("node", "demote", "m1").expect(t, command.ExitOK, "host-m1: transferring leadership\n",
			"host-m1: leaving the raft group\n", "host-m1: left the raft group\n", "host-m1: is a worker\n")
		s.ctl("node", "demote", "w1").expect(t, command.ExitError, "Error: node host-w1 is already a worker\n")
	})
}

func TestDemoteLocalNode(t *testing.T) {
	bubble(t, 3, 0, func(t *testing.T, s *swarm) {
		s.after(time.Second, func() {
			s.locked(func() {
				s.node.Manager, s.node.Leader = false, false
				s.err = status.Error(codes.FailedPrecondition, "this node is a worker: run the command on a manager")
			})
		})
		s.ctl("node", "demote", "m1").expect(t, command.ExitOK, "host-m1: transferring leadership\n", "host-m1: is a worker\n")
	})
}

func TestDemoteProtectsQuorum(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.ctl("node", "demote", "m1").expect(t, command.ExitError, "Error: attempting to demote the last manager of the swarm")
	})
}

func TestNodeList(t *testing.T) {
	bubble(t, 3, 1, func(t *testing.T, s *swarm) {
		s.locked(func() { s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE })
		want := `ID  HOSTNAME  STATUS  AVAILABILITY  ROLE     MANAGER STATUS  ADDRESS
m1  host-m1   Ready   Active        Manager  Leader
m2  host-m2   Ready   Active        Manager  Reachable
m3  host-m3   Ready   Active        Manager  Unreachable
w1  host-w1   Ready   Active        Worker
`
		if r := s.ctl("node", "ls"); r.out != want {
			t.Errorf("got\n%s\nwant\n%s", r.out, want)
		}
	})
}

func TestNodeRemoveContinuesAfterError(t *testing.T) {
	bubble(t, 3, 2, func(t *testing.T, s *swarm) {
		s.editNode("w1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		r := s.ctl("node", "rm", "w1", "w2", "m2")
		if r.status != command.ExitError || r.out != "w1\n" || strings.Count(r.errs, "Error: ") != 2 {
			t.Errorf("exit status %d, got %q and %q, want w1 removed and two errors", r.status, r.out, r.errs)
		}
		if r := s.ctl("node", "rm", "-f", "w2"); r.status != command.ExitOK || r.out != "w2\n" {
			t.Errorf("exit status %d, got %q and %q, want w2 removed", r.status, r.out, r.errs)
		}
	})
}
