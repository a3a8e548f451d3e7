package transport_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/raft/transport"
)

// pair returns two connected managers.
func pair(t *testing.T) (*network, *manager, *manager) {
	t.Helper()
	n := newNetwork(t)
	a, b := n.start(t, 1), n.start(t, 2)
	formGroup(a, b)
	synctest.Wait()
	if !a.isReachable(2) || !b.isReachable(1) {
		t.Fatal("there is no connection")
	}
	return n, a, b
}

func TestMessagesArriveInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		var want []string
		for i := range uint64(5000) {
			a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgApp, b, i)})
			want = append(want, fmt.Sprintf("1:%d", i))
		}
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, want) {
			t.Errorf("%d messages, want %d, all in order", len(got), len(want))
		}
		b.tr.Send([]*raftpb.Message{b.message(raftpb.MsgAppResp, a, 7)})
		synctest.Wait()
		if got := a.messages(); !slices.Equal(got, []string{"2:7"}) {
			t.Errorf("back: %v", got)
		}
	})
}

func TestCommitNoticesAreNotDelayed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		for i := range uint64(3) {
			m := a.message(raftpb.MsgApp, b, i+1)
			m.Commit = m.Index
			a.tr.Send([]*raftpb.Message{m})
			synctest.Wait()
		}
		if got, want := b.messages(), []string{"1:1", "1:2", "1:3"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestWatermarksSentOnConnectAndChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b := n.start(t, 1), n.start(t, 2)
		knows := func(m *manager, index uint64) {
			m.set(func() { m.had = []*skep.Had{{Member: 2, Term: 3, Index: index}} })
		}
		knows(a, 4)
		formGroup(a)
		b.setMembers(a.member(), b.member())
		b.tr.Send([]*raftpb.Message{b.message(raftpb.MsgVote, a, 1)})
		synctest.Wait()
		a.setMembers(a.member(), b.member())
		synctest.Wait()
		// Both sides exchanged watermarks on connecting, before any message.
		for range 5000 { // repeated updates coalesce
			knows(a, 5)
			a.tr.Tell()
		}
		synctest.Wait()
		b.tr.Send([]*raftpb.Message{b.message(raftpb.MsgVote, a, 2)})
		synctest.Wait()
		n.cut("host2")
		time.Sleep(time.Second)
		synctest.Wait()
		if len(a.watermarks) == 0 || a.watermarks[0] != "2 after 0:" {
			t.Errorf("a received %q, want empty watermarks before the first message", a.watermarks)
		}
		first, last := b.watermarks[0], b.watermarks[len(b.watermarks)-1]
		if first != "1 after 0: 2=3/4" || last != "1 after 0: 2=3/5" || len(b.watermarks) > 20 {
			t.Errorf("b received %q", b.watermarks)
		}
	})
}

func TestReconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		n.cut("host2")
		time.Sleep(time.Second)
		synctest.Wait()
		if !a.isReachable(2) || a.lost == 0 {
			t.Fatalf("reachable %v, lost %d", a.isReachable(2), a.lost)
		}
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgHeartbeat, b, 9)})
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, []string{"1:9"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestProcessExitIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		n.cut("host2")
		synctest.Wait()
		if len(a.ended) > 0 {
			t.Error("a broken connection was reported as a process exit")
		}
		time.Sleep(time.Second)
		began := time.Now()
		b.stopped()
		synctest.Wait()
		if took := time.Since(began); !slices.Equal(a.ended, []uint64{2}) || took > 0 {
			t.Errorf("exits %v reported after %s, want member 2 immediately", a.ended, took)
		}
	})
}

func TestStalledConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		n.set(func() { n.dead["host2"] = true })
		time.Sleep(1300 * time.Millisecond) // half an election timeout until the probe, then one without a reply
		synctest.Wait()
		if a.isReachable(2) {
			t.Fatal("the peer is still reachable over a dead connection")
		}
		if len(a.ended) > 0 {
			t.Error("an unresponsive host was reported as a process exit")
		}
		time.Sleep(20 * time.Second)
		n.set(func() { n.dead["host2"] = false })
		time.Sleep(time.Second)
		synctest.Wait()
		if !a.isReachable(2) {
			t.Fatal("a second after the network is back there is no connection")
		}
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgVote, b, 9)})
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, []string{"1:9"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestSetTimeoutExtendsWatchdog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, _ := pair(t)
		a.tr.SetTimeout(4 * time.Second)
		n.set(func() { n.dead["host2"] = true })
		for _, want := range []bool{true, false} {
			time.Sleep(3 * time.Second)
			synctest.Wait()
			if got := a.isReachable(2); got != want {
				t.Fatalf("reachable = %t, want %t", got, want)
			}
		}
	})
}

func TestSnapshotArrives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		data := a.addSnapshot(10, 3<<20+17)
		a.tr.Send([]*raftpb.Message{a.snapshotMessage(b, 9)})
		synctest.Wait()
		if len(b.whole) != 1 || !slices.Equal(b.whole[0], data) {
			t.Fatalf("%d snapshots", len(b.whole))
		}
		if !slices.Equal(a.reports, []string{"2 true"}) {
			t.Errorf("reports: %v", a.reports)
		}
	})
}

func TestRemovedMemberIsDisconnected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		// b applies the removal first, so it rejects the next message on a's open stream.
		b.set(func() { b.removed = []uint64{1}; b.members = b.members[1:] })
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgHeartbeat, b, 9)})
		synctest.Wait()
		if got := b.messages(); len(got) > 0 {
			t.Errorf("received %v from a removed member", got)
		}
		if a.gone == 0 {
			t.Error("the removed member was not notified")
		}
		b.tr.SetMembers(b.members)
		synctest.Wait()
		if b.tr.Reachable(1) {
			t.Error("there is a connection to a removed member")
		}
	})
}

func TestSendDropsInsteadOfBlocking(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		n.set(func() { n.dead["host2"] = true })
		before, began := a.lost, time.Now()
		data := make([]byte, 64<<10)
		for i := range uint64(2000) { // more than the queue and the connection hold
			m := a.message(raftpb.MsgApp, b, i)
			m.Entries = []*raftpb.Entry{{Data: data}}
			a.tr.Send([]*raftpb.Message{m})
		}
		if time.Since(began) > 0 {
			t.Errorf("Send blocked for %s", time.Since(began))
		}
		if a.lost == before {
			t.Error("dropped messages were not reported")
		}
		huge := a.message(raftpb.MsgApp, b, 1)
		huge.Entries = []*raftpb.Entry{{Data: make([]byte, 5<<20)}}
		before = a.lost
		a.tr.Send([]*raftpb.Message{huge})
		if a.lost == before {
			t.Error("an undeliverable message was not reported")
		}
	})
}

func TestHeartbeatsDoNotStarveOnSlowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		n.set(func() { n.rate = 128 << 10 }) // one Mbit/s
		var last time.Time
		var worst time.Duration
		beats := 0
		b.stepped = func(m *raftpb.Message) {
			if m.GetType() == raftpb.MsgHeartbeat {
				if beats++; beats > 1 {
					worst = max(worst, time.Since(last))
				}
				last = time.Now()
			}
		}
		data := a.addSnapshot(10, 1<<20)
		a.tr.Send([]*raftpb.Message{a.snapshotMessage(b, 9)})
		for i := range uint64(250) { // 20 s
			if i < 50 { // 16 KB each
				m := a.message(raftpb.MsgApp, b, i)
				m.Entries = []*raftpb.Entry{{Data: make([]byte, 16<<10)}}
				a.tr.Send([]*raftpb.Message{m})
			}
			a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgHeartbeat, b, i)})
			time.Sleep(80 * time.Millisecond)
		}
		synctest.Wait()
		if beats < 100 || worst > 1600*time.Millisecond {
			t.Errorf("%d heartbeats, %s between two of them", beats, worst)
		}
		if !a.isReachable(2) || a.lost > 0 {
			t.Errorf("a slow link was reported unreachable %d times", a.lost)
		}
		if len(b.whole) != 1 || !slices.Equal(b.whole[0], data) {
			t.Errorf("%d snapshots", len(b.whole))
		}
	})
}

func TestAddressChangeReconnects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		b.serve("elsewhere", b.services...)
		a.setMembers(a.member(), &api.RaftMember{RaftId: 2, NodeId: "node2", Addr: "elsewhere"})
		synctest.Wait()
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgHeartbeat, b, 9)})
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, []string{"1:9"}) || n.dials["elsewhere"] != 1 {
			t.Errorf("got %v, dialed %v", got, n.dials)
		}
	})
}

func TestWrongPeerTriggersAddressLookup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b, c := n.start(t, 1), n.start(t, 2), n.start(t, 3)
		formGroup(a, b, c)
		// a has c's address for b. c has the correct one.
		a.setMembers(a.member(), &api.RaftMember{RaftId: 2, NodeId: "node2", Addr: "host3"}, c.member())
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if !a.isReachable(2) {
			t.Fatal("the member was not found")
		}
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgVote, b, 9)})
		synctest.Wait()
		if got := b.messages(); !slices.Equal(got, []string{"1:9"}) {
			t.Errorf("the member got %v", got)
		}
		if got := c.messages(); len(got) > 0 {
			t.Errorf("the wrong member received %v", got)
		}
	})
}

func TestQueuedMessageShortensBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(t)
		b.stopped()
		time.Sleep(30 * time.Second) // let the backoff grow
		synctest.Wait()
		b2 := n.start(t, 2)
		formGroup(a, b2)
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgVote, b, 9)})
		time.Sleep(200 * time.Millisecond)
		a.tr.Send([]*raftpb.Message{a.message(raftpb.MsgVote, b, 10)})
		synctest.Wait()
		got := b2.messages()
		if len(got) == 0 || got[len(got)-1] != "1:10" {
			t.Errorf("got %v", got)
		}
	})
}

func TestStateHashesAreAnnounced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(t)
		a.tr.Announce(5, []byte("abc"))
		a.tr.Announce(6, []byte("def"))
		synctest.Wait()
		if !slices.Equal(b.hashes, []string{"1 5 abc", "1 6 def"}) {
			t.Errorf("got %v", b.hashes)
		}
	})
}

func TestTransportNeedsHostAndRunsOnce(t *testing.T) {
	t.Parallel()
	if _, err := transport.New(transport.Config{}); err == nil {
		t.Error("New accepted a config without a dialer")
	}
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := pair(t)
		if a.tr.Run(t.Context()) == nil {
			t.Error("a second Run succeeded")
		}
		hostless, err := transport.New(transport.Config{Dial: func(string) (*grpc.ClientConn, error) { return nil, errors.ErrUnsupported }})
		if err != nil || hostless.Run(t.Context()) == nil {
			t.Errorf("want Run to fail without a host; New returned %v", err)
		}
	})
}

func TestUnknownLeaderIsAnswered(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before *api.RaftMember // the returning member's stale record of the leader's node
		others bool            // whether an up-to-date member is reachable
	}{
		"the leader is new":                       {nil, true},
		"the leader rejoined at the same address": {&api.RaftMember{RaftId: 33, NodeId: "node3", Addr: "host3"}, false},
		"the leader rejoined at another address":  {&api.RaftMember{RaftId: 33, NodeId: "node3", Addr: "elsewhere"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				away, other, leader := n.start(t, 1), n.start(t, 2), n.start(t, 3)
				all := []*api.RaftMember{away.member(), other.member(), leader.member()}
				other.setMembers(all...)
				leader.setMembers(all...)
				known := []*api.RaftMember{away.member()}
				if test.others {
					known = append(known, other.member())
				}
				if test.before != nil {
					known = append(known, test.before)
				}
				away.setMembers(known...)
				synctest.Wait()
				leader.tr.Send([]*raftpb.Message{leader.message(raftpb.MsgHeartbeat, away, 0)})
				time.Sleep(2 * time.Second)
				away.tr.Send([]*raftpb.Message{away.message(raftpb.MsgAppResp, leader, 5)})
				synctest.Wait()
				if got := leader.messages(); !slices.Contains(got, "1:5") {
					t.Fatalf("the leader received %v, want a response", got)
				}
				away.setMembers(known...) // earlier membership changes are applied first
				dials := 0
				n.set(func() { dials = n.dials["host3"] })
				away.set(func() { delete(away.reachable, 3) })
				away.setMembers(all...)
				away.tr.Send([]*raftpb.Message{away.message(raftpb.MsgAppResp, leader, 6)})
				synctest.Wait()
				if got := leader.messages(); !slices.Contains(got, "1:6") || !away.isReachable(3) {
					t.Errorf("after being added, the leader received %v; reachable = %t", got, away.isReachable(3))
				}
				n.set(func() {
					if n.dials["host3"] != dials {
						t.Error("the connection was made again when the leader became a member")
					}
				})
			})
		})
	}
}
