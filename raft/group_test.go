package raft_test

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/internal/sys/vfs"
	"skep/model"
	"skep/raft"
)

func TestElectionReplicationAndFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		leader.apply(t, numbered(1, 50)...)
		g.halt(leader.node.ID())
		began := time.Now()
		next := g.leader()
		if took := g.net.clock.Since(began); took > 2*time.Second {
			t.Errorf("failover took %s excluding split votes, want at most 2s", took)
		}
		next.apply(t, numbered(51, 60)...)
		g.start(leader.node.ID(), nil)
		g.settle("the old leader has caught up", nil)
		if got := g.running[leader.node.ID()].contents(); !slices.Equal(got, numbered(1, 60)) {
			t.Errorf("the old leader has %q", got)
		}
	})
}

func TestFlappingFollowerKeepsLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		term := leader.node.Status().Term
		for round := range 3 {
			for id := range uint64(4) {
				if id == 0 || id == leader.node.ID() {
					continue
				}
				g.halt(id)
				began := time.Now()
				leader.apply(t, numbered(100*round, 100*round+10)...)
				if took := time.Since(began); took > time.Second {
					t.Errorf("ten writes took %s with a follower down", took)
				}
				time.Sleep(3 * time.Second)
				g.start(id, nil)
				g.settle("the member catches up", nil)
			}
		}
		if s := leader.node.Status(); s.Term != term || s.Leader != s.ID {
			t.Errorf("the term was %d and is %d, led by %x", term, s.Term, s.Leader)
		}
	})
}

func TestSimultaneousShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		g.leader().apply(t, numbered(1, 30)...)
		for id := range uint64(3) {
			g.crash(id+1, rand.New(rand.NewPCG(1, id)))
		}
		for id := range uint64(3) {
			g.start(id+1, nil)
		}
		g.leader().apply(t, "after")
		g.settle("the entries are replicated", nil)
		if got := g.leader().contents(); !slices.Equal(got, append(numbered(1, 30), "after")) {
			t.Errorf("state after restart = %q", got)
		}
	})
}

func TestMinorityNeitherWritesNorReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		old := g.leader()
		old.apply(t, "before")
		rest := []uint64{1, 2, 3}
		rest = slices.DeleteFunc(rest, func(id uint64) bool { return id == old.node.ID() })
		g.net.partition([]uint64{old.node.ID()}, rest)
		lost := old.propose("lost")[0]
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := old.node.ReadIndex(ctx); model.KindOf(err) != model.Unavailable {
			t.Errorf("read on an isolated leader: got %v, want Unavailable", err)
		}
		g.leader().apply(t, "on the other side")
		g.net.heal()
		if got := <-lost; got == applied {
			t.Error("an isolated leader committed a write")
		}
		began := time.Now()
		g.settle("the group converges", nil)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("convergence took %s", took)
		}
	})
}

func TestReadIndexCoversAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		for _, data := range numbered(1, 20) {
			leader.apply(t, data)
			acked := leader.node.Status().Applied
			for id, r := range g.running {
				index, err := r.node.ReadIndex(t.Context())
				if err != nil || index < acked {
					t.Errorf("member %d: ReadIndex = %d, %v; want at least %d", id, index, err, acked)
				}
			}
		}
	})
}

// read calls ReadIndex on a member and reports the latency.
func (g *group) read(id uint64) <-chan time.Duration {
	took, began := make(chan time.Duration, 1), time.Now()
	go func() {
		if _, err := g.running[id].node.ReadIndex(g.t.Context()); err != nil {
			g.t.Errorf("member %d: %v", id, err)
		}
		took <- time.Since(began)
	}()
	return took
}

// The raft library makes a former leader forward reads under the original sender's ID, which
// members must not do. The test network rejects such messages.
func TestReadRetriedOnNewLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		old := g.leader()
		rest := g.others(old.node.ID())
		next, reader := rest[0], rest[1]
		g.net.partition([]uint64{next}, []uint64{reader})
		if err := old.node.TransferLeadership(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		if s := g.running[reader].node.Status(); s.Leader != old.node.ID() {
			t.Fatalf("the reader knows already that %x leads", s.Leader)
		}
		took := g.read(reader)
		time.Sleep(50 * time.Millisecond)
		g.net.heal()
		if d := <-took; d > 150*time.Millisecond {
			t.Errorf("the read took %s after a 50ms outage, want an immediate retry", d)
		}
	})
}

func TestReadRetriedOnReelection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		rest := g.others(leader.node.ID())
		other, reader := rest[0], rest[1]
		g.net.partition([]uint64{leader.node.ID(), other}, []uint64{reader})
		took := g.read(reader)
		for _, to := range []uint64{other, leader.node.ID()} {
			if err := g.leader().node.TransferLeadership(t.Context(), to); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		if s := g.running[reader].node.Status(); s.Leader != leader.node.ID() {
			t.Fatalf("the reader's leader is %x", s.Leader)
		}
		g.net.heal()
		if d := <-took; d > 200*time.Millisecond {
			t.Errorf("the read took %s, want an immediate retry in the new term", d)
		}
	})
}

func TestReadRetriedOnReconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		reader := g.others(leader.node.ID())[0]
		g.net.partition([]uint64{leader.node.ID()}, []uint64{reader})
		took := g.read(reader)
		time.Sleep(20 * time.Millisecond)
		g.net.heal()
		if d := <-took; d > 150*time.Millisecond {
			t.Errorf("the read took %s after a 20ms outage, want an immediate retry", d)
		}
	})
}

func TestProposalsDuringSyncShareOneMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		g.disks[leader.node.ID()].Inject(vfs.Rule{Op: vfs.OpSync, Delay: 5 * time.Millisecond, Count: 2})
		entries := 0
		g.net.set(func() { entries = g.net.seen[raftpb.MsgApp] })
		outcomes := leader.propose("first")
		for _, data := range numbered(1, 20) {
			synctest.Wait()
			outcomes = append(outcomes, leader.propose(data)...)
		}
		for _, o := range outcomes {
			if got := <-o; got != applied {
				t.Errorf("a proposal was %s", got)
			}
		}
		g.net.set(func() { entries = g.net.seen[raftpb.MsgApp] - entries })
		// Each follower receives the first entry, one batch with the rest, and the commit notices.
		if entries > 8 {
			t.Errorf("21 entries took %d messages, want at most 8", entries)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		for range 5 {
			old := g.leader()
			began := time.Now()
			if err := old.node.TransferLeadership(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("the transfer took %s, want at most 50ms", took)
			}
			if next := g.leader(); next == old {
				t.Error("the leader did not change")
			}
		}
		if err := g.leader().node.TransferLeadership(t.Context(), 77); model.KindOf(err) != model.Precondition {
			t.Errorf("to a member that does not exist: %v", err)
		}
	})
}

func TestShutdownTransfersLeadership(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		old := g.leader()
		began := time.Now()
		if err := old.stop(); err != nil {
			t.Fatal(err)
		}
		delete(g.running, old.node.ID())
		g.leader()
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the transfer took %s", took)
		}
	})
}

func TestMembersAreAddedUpdatedAndRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		leader.apply(t, "a")
		for range 2 { // the change is idempotent
			if err := leader.node.AddMember(t.Context(), member(2)); err != nil {
				t.Error(err)
			}
		}
		moved := member(2)
		moved.Addr = "10.9.9.9:1"
		if err := leader.node.UpdateMember(t.Context(), moved); err != nil {
			t.Fatal(err)
		}
		g.settle("all know the new address", func(s raft.Status) bool { return s.Members[1].GetAddr() == moved.GetAddr() })
		gone := uint64(3)
		if leader.node.ID() == gone {
			gone = 2
		}
		for range 2 {
			if err := leader.node.RemoveMember(t.Context(), gone); err != nil {
				t.Fatal(err)
			}
		}
		removed := g.running[gone]
		delete(g.running, gone)
		if err := removed.wait(); !errors.Is(err, raft.ErrRemoved) || model.KindOf(err) != model.NotFound {
			t.Errorf("the removed member's Run returned %v", err)
		}
		if err := leader.node.AddMember(t.Context(), member(gone)); model.KindOf(err) != model.Precondition {
			t.Errorf("reusing a removed ID: got %v, want Precondition", err)
		}
		g.settle("two are left", func(s raft.Status) bool { return len(s.Members) == 2 && slices.Equal(s.Removed, []uint64{gone}) })
		for id, r := range g.running {
			if id == leader.node.ID() {
				continue
			}
			if err := r.node.AddMember(t.Context(), member(9)); model.KindOf(err) != model.Precondition {
				t.Errorf("a follower added a member: %v", err)
			}
		}
	})
}

func TestRemoveMemberPreservesQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		leader := g.leader()
		away, there := uint64(0), uint64(0)
		for id := range g.running {
			if id != leader.node.ID() {
				away, there = there, id
			}
		}
		g.halt(away)
		time.Sleep(3 * time.Second)
		if err := leader.node.RemoveMember(t.Context(), there); model.KindOf(err) != model.Precondition {
			t.Errorf("got %v, want Precondition", err)
		}
		s := leader.node.Status()
		for _, m := range s.Members {
			want := api.RaftMemberStatus_REACHABLE
			if m.GetRaftId() == away {
				want = api.RaftMemberStatus_UNREACHABLE
			}
			if got := m.GetStatus().GetReachability(); got != want {
				t.Errorf("member %d is %s, want %s", m.GetRaftId(), got, want)
			}
		}
		if err := leader.node.RemoveMember(t.Context(), away); err != nil {
			t.Errorf("remove the unreachable member: %v", err)
		}
		if err := leader.node.RemoveMember(t.Context(), there); err != nil {
			t.Errorf("remove one of two reachable members: %v", err)
		}
		if err := leader.node.RemoveMember(t.Context(), leader.node.ID()); model.KindOf(err) != model.Precondition {
			t.Errorf("remove the last member: got %v, want Precondition", err)
		}
	})
}

func TestStalledLeaderStepsDown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		holdUp func(*group, *running) (release func())
		limit  time.Duration
	}{
		"by its disk": {func(g *group, m *running) func() {
			g.disks[m.node.ID()].Inject(vfs.Rule{Op: vfs.OpSync, Delay: 20 * time.Second, Count: 1})
			return func() {}
		}, 2 * time.Second},
		"by its state machine": {func(_ *group, m *running) func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.stall = make(chan struct{})
			return sync.OnceFunc(func() { close(m.stall) })
		}, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 1, 3, nil)
				g.apply(numbered(1, 10)...)
				g.settle("the entries are replicated", nil)
				old := g.leader()
				release := c.holdUp(g, old)
				defer release()
				old.propose("slow")
				began := time.Now()
				for old.node.Status().Leader == old.node.ID() {
					if time.Since(began) > c.limit {
						t.Fatalf("still the leader after %s", c.limit)
					}
					time.Sleep(10 * time.Millisecond)
				}
				g.leader().apply(t, "fast")
				if took := time.Since(began); took > c.limit+time.Second {
					t.Errorf("the next write took %s, want %s at most", took, c.limit+time.Second)
				}
				release()
				g.settle("the group converges", nil)
			})
		})
	}
}

// A response that is forged or meant for an earlier process must neither complete a read nor
// stop the member.
func TestReadIgnoresForeignResponses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, nil)
		g.apply("before")
		g.settle("the entries are replicated", nil)
		id := g.follower()
		s := g.running[id].node.Status()
		g.net.partition([]uint64{id}, g.others(id)) // block real responses
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		read := make(chan error, 1)
		go func() {
			_, err := g.running[id].node.ReadIndex(ctx)
			read <- err
		}()
		synctest.Wait()
		for _, name := range [][]byte{nil, {1}, binary.BigEndian.AppendUint64(nil, 1), append(binary.BigEndian.AppendUint64(nil, 1), make([]byte, 16)...)} {
			if err := g.running[id].node.Step(t.Context(), &raftpb.Message{
				Type: raftpb.MsgReadIndexResp.Enum(), From: &s.Leader, To: &id, Term: &s.Term, Index: new(uint64(1)), Entries: []*raftpb.Entry{{Data: name}},
			}); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-read; model.KindOf(err) != model.Unavailable {
			t.Errorf("a foreign response completed the read: %v", err)
		}
	})
}
