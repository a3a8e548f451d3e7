package transport_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/raft/transport"
)

func at(addr string) option { return func(m *manager, _ *transport.Config) { m.addr = addr } }

func hints(addrs ...string) option {
	return func(_ *manager, cfg *transport.Config) { cfg.Elsewhere = func() []string { return addrs } }
}

// Fault 46: addresses change while members are down, and the change cannot be committed
// without a quorum. Members must find each other through address hints, and no message may
// reach the wrong member.
func TestMovedMembersReconnect(t *testing.T) {
	t.Parallel()
	const records = 3 // host1 to host3, at port 1
	for _, c := range []struct {
		name      string
		addresses [records]string
		hints     [records][]string
		apart     bool
	}{
		{name: "one moved", addresses: [records]string{"new1:1", "host2:1", "host3:1"}},
		{name: "two of three moved", addresses: [records]string{"new1:1", "new2:1", "host3:1"}},
		{name: "one took a moved member's address", addresses: [records]string{"host2:1", "new2:1", "host3:1"}},
		{name: "two swapped addresses", addresses: [records]string{"host2:1", "host1:1", "host3:1"}},
		{name: "all three rotated addresses", addresses: [records]string{"host2:1", "host3:1", "host1:1"}},
		{
			name: "all moved, two have one hint each", addresses: [records]string{"new1:1", "new2:1", "new3:1"},
			hints: [records][]string{{"new2:1"}, nil, {"new1:1"}},
		},
		{
			name: "all moved, one has all hints and a dead address", addresses: [records]string{"new1:1", "new2:1", "new3:1"},
			hints: [records][]string{nil, {"nowhere:1", "new1:1", "new3:1"}, nil},
		},
		{
			name: "all moved, no hints", addresses: [records]string{"new1:1", "new2:1", "new3:1"},
			apart: true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				var all []*manager
				var members []*api.RaftMember
				for i := range records {
					id := uint64(i + 1) //nolint:gosec // small
					m := n.start(t, id, at(c.addresses[i]), hints(c.hints[i]...))
					all = append(all, m)
					members = append(members, &api.RaftMember{RaftId: id, NodeId: m.node, Addr: fmt.Sprintf("host%d:1", id)})
				}
				for _, m := range all {
					m.setMembers(members...)
				}
				time.Sleep(10 * time.Second)
				synctest.Wait()
				for _, from := range all {
					for _, to := range all {
						if from == to {
							continue
						}
						if got := from.tr.Reachable(to.id); got == c.apart {
							t.Errorf("%d reaches %d: %v, want %v", from.id, to.id, got, !c.apart)
						}
						from.tr.Send([]*raftpb.Message{from.message(raftpb.MsgHeartbeat, to, 10*from.id+to.id)})
					}
				}
				if c.apart {
					return
				}
				synctest.Wait()
				for i, m := range all {
					var want []string
					for _, from := range all {
						if from != m {
							want = append(want, fmt.Sprintf("%d:%d", from.id, 10*from.id+m.id))
						}
					}
					got := m.messages()
					slices.Sort(got)
					if !slices.Equal(got, want) {
						t.Errorf("%d got %v, want %v", m.id, got, want)
					}
					for _, other := range all {
						if addr := other.tr.Address(m.id); addr != c.addresses[i] {
							t.Errorf("%d reaches %d at %q, not at %s", other.id, m.id, addr, c.addresses[i])
						}
					}
				}
			})
		})
	}
}

// Fault 46: a member's address hint applies until the group commits an address for it.
func TestRecordedAddressOverridesHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b := n.start(t, 1, at("host1:1")), n.start(t, 2, at("said:1"))
		record := &api.RaftMember{RaftId: 2, NodeId: "node2", Addr: "host2:1"}
		a.setMembers(a.member(), record)
		b.setMembers(a.member(), record)
		time.Sleep(3 * time.Second)
		if addr := a.tr.Address(2); addr != "said:1" {
			t.Fatalf("address = %q, want the hint", addr)
		}
		b.serve("agreed:1", b.services...)
		a.setMembers(a.member(), &api.RaftMember{RaftId: 2, NodeId: "node2", Addr: "agreed:1"})
		time.Sleep(3 * time.Second)
		if addr := a.tr.Address(2); addr != "agreed:1" {
			t.Errorf("address = %q, want the committed address", addr)
		}
	})
}

// A member can have left an address by the time that it is committed. Without a link, two members have no quorum to correct it.
func TestMemberIsReachedAfterAWrongAddressIsCommitted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b := n.start(t, 1, at("host1:1")), n.start(t, 2, at("host2:1"))
		formGroup(a, b)
		time.Sleep(3 * time.Second)
		a.setMembers(a.member(), &api.RaftMember{RaftId: 2, NodeId: "node2", Addr: "nowhere:1"})
		time.Sleep(10 * time.Second)
		if addr := a.tr.Address(2); addr != "host2:1" {
			t.Errorf("address = %q, want the one that works", addr)
		}
	})
}

// Fault 46: a hint that points to another member is rejected, and the recorded address is
// still used.
func TestHintToWrongPeerIsRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b, c := n.start(t, 1, at("host1:1")), n.start(t, 2, at("host2:1")), n.start(t, 3, at("host3:1"))
		formGroup(a, b, c)
		n.cut("host2:1")
		a.tr.Found(2, "host3:1")
		time.Sleep(3 * time.Second)
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgHeartbeat, b, 9)})
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, []string{"1:9"}) || a.tr.Address(2) != "host2:1" {
			t.Errorf("the member, reached at %q, got %v", a.tr.Address(2), got)
		}
		if got := c.messages(); len(got) > 0 {
			t.Errorf("the wrong member received %v", got)
		}
	})
}

func TestAckClearsQueueOverflow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		synctest.Wait()
		before := a.lost
		var messages []*raftpb.Message
		for i := range uint64(20_000) {
			messages = append(messages, a.message(raftpb.MsgApp, b, i))
		}
		a.tr.Send(messages)
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if a.lost == before || !a.isReachable(2) {
			t.Errorf("reported lost %d times, and reachable after that: %v; want at least once, and true", a.lost-before, a.isReachable(2))
		}
	})
}
