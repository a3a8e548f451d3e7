package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/sys/vfs"
	"skep/model"
)

// recorder is a state machine that records its callbacks. Apply can be made to block.
type recorder struct {
	mu     sync.Mutex
	events []string
	hold   chan struct{}
	term   uint64 // term of the last Lead call; 0 after Follow
	queue  [][]byte
}

// propose queues data for n to gather.
func (l *recorder) propose(n *Node, data string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, []byte(data))
	n.Wake()
}

func (l *recorder) Gather(term uint64) [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term != l.term {
		l.events = append(l.events, "asked in another term")
		return nil
	}
	queue := l.queue
	l.queue = nil
	return queue
}

func (l *recorder) record(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, fmt.Sprintf(format, args...))
}

// takeEvents returns and clears the recorded callbacks.
func (l *recorder) takeEvents() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.events
	l.events = nil
	return events
}

func (l *recorder) Apply(entries []Entry) error {
	l.mu.Lock()
	hold := l.hold
	l.mu.Unlock()
	if hold != nil {
		<-hold
	}
	for _, e := range entries {
		l.record("apply %s", e.Data)
	}
	return nil
}

func (l *recorder) Refused(data [][]byte) {
	for _, d := range data {
		l.record("refuse %s", d)
	}
}

func (l *recorder) Applied(_, _ uint64)             {}
func (l *recorder) Lead(term uint64)                { l.record("lead"); l.leads(term) }
func (l *recorder) Follow()                         { l.record("follow"); l.leads(0) }
func (l *recorder) End()                            {}
func (l *recorder) Snapshot() (Snapshot, error)     { return nil, errors.New("no snapshots here") }
func (l *recorder) Restore(io.Reader, func()) error { return errors.New("no snapshots here") }

func (l *recorder) leads(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term, l.queue = term, nil
}

// startRecorded starts a leader on a slow disk and returns it with its recorder.
func startRecorded(t *testing.T) (*Node, *recorder) {
	t.Helper()
	l := &recorder{}
	m := vfs.NewMem()
	n, err := New(Config{FS: m, Dir: "raft", Key: [32]byte{1}, NodeID: "node", StateMachine: l})
	if err != nil {
		t.Fatal(err)
	}
	n.maxUncommitted = 100
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
	wantEvents(t, l, "lead")
	m.Inject(vfs.Rule{Op: vfs.OpSync, Delay: 50 * time.Millisecond})
	return n, l
}

func wantEvents(t *testing.T, l *recorder, want ...string) {
	t.Helper()
	if got := l.takeEvents(); !slices.Equal(got, want) {
		t.Errorf("events = %q, want %q", got, want)
	}
}

// depose delivers an entry from the leader of a later term, overwriting the uncommitted tail.
func depose(n *Node, data string) {
	s := n.Status()
	entry := &raftpb.Entry{Index: new(s.Commit + 1), Term: new(s.Term + 5), Data: []byte(data)}
	n.events.put(event{msg: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(99)), To: new(n.id), Term: new(s.Term + 5),
		Index: new(s.Commit), LogTerm: new(s.Term), Commit: new(s.Commit + 1), Entries: []*raftpb.Entry{entry},
	}})
}

func TestFollowPrecedesNextLeadersEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l := startRecorded(t)
		l.propose(n, "lost")
		synctest.Wait()
		depose(n, "theirs")
		synctest.Wait()
		wantEvents(t, l, "follow")
		time.Sleep(time.Second / 2)
		wantEvents(t, l, "apply theirs")
		// The other leader sends nothing more, so the only voter re-elects itself.
		time.Sleep(5 * time.Second)
		wantEvents(t, l, "lead")
		l.propose(n, "own")
		time.Sleep(time.Second)
		wantEvents(t, l, "apply own")
	})
}

func TestQueuedProposalsRefusedOnLeadershipLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l := startRecorded(t)
		large := strings.Repeat("x", 90)
		l.mu.Lock()
		l.queue = [][]byte{[]byte(large), []byte("one more " + large), []byte("another")}
		l.mu.Unlock()
		n.Wake()
		synctest.Wait()
		depose(n, "theirs")
		synctest.Wait()
		wantEvents(t, l, "follow", "refuse one more "+large, "refuse another")
	})
}

func TestStaleTermProposalsAreDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l := startRecorded(t)
		l.mu.Lock()
		l.hold = make(chan struct{})
		l.mu.Unlock()
		l.propose(n, "slow")
		time.Sleep(time.Second / 2) // the entry commits and Apply blocks
		depose(n, "theirs")
		synctest.Wait()
		// The state machine has not seen Follow yet, so its proposals may depend on lost entries.
		l.propose(n, "stale")
		synctest.Wait()
		wantEvents(t, l)
		time.Sleep(5 * time.Second)
		if s := n.Status(); s.Leader != s.ID {
			t.Errorf("leader = %x, want this member re-elected", s.Leader)
		}
		l.propose(n, "stale too")
		synctest.Wait()
		wantEvents(t, l, "asked in another term")
		l.mu.Lock()
		close(l.hold)
		l.hold = nil
		l.mu.Unlock()
		synctest.Wait()
		wantEvents(t, l, "apply slow", "follow", "apply theirs", "lead")
	})
}

func TestProposalsOverLimitWaitInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l := startRecorded(t)
		var want []string
		for i := range 20 {
			data := fmt.Sprint(i, strings.Repeat("x", i*15)) // some are too large by themselves
			want = append(want, "apply "+data)
			l.propose(n, data)
		}
		synctest.Wait()
		if s := n.Status(); s.LastIndex > s.Commit+10 {
			t.Errorf("raft holds %d entries at once", s.LastIndex-s.Commit)
		}
		time.Sleep(5 * time.Second)
		wantEvents(t, l, want...)
	})
}

func TestPendingReadSurvivesLeadershipLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, _ := startRecorded(t)
		depose(n, "theirs")
		synctest.Wait()
		if n.localReadIndex.Load() != 0 {
			t.Error("a deposed leader still serves reads locally")
		}
		began := time.Now()
		index, err := n.ReadIndex(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if s := n.Status(); index < s.Commit || s.Leader != s.ID || time.Since(began) == 0 {
			t.Errorf("the read got %d after %s, with the status %+v", index, time.Since(began), s)
		}
	})
}

func TestMembershipChanges(t *testing.T) {
	t.Parallel()
	change := func(typ raftpb.ConfChangeType, id uint64, addr string) *raftpb.ConfChange {
		context, err := proto.Marshal(&api.RaftMember{RaftId: id, NodeId: fmt.Sprint("node", id), Addr: addr})
		if err != nil {
			t.Fatal(err)
		}
		return &raftpb.ConfChange{Type: typ.Enum(), NodeId: &id, Context: context}
	}
	m := membership{conf: &raftpb.ConfState{}}
	for _, c := range []struct {
		change *raftpb.ConfChange
		want   string
	}{
		{change(raftpb.ConfChangeAddNode, 5, "a"), "5 node5 a; removed []"},
		{change(raftpb.ConfChangeAddLearnerNode, 3, "b"), "3 node3 b, 5 node5 a; removed []"},
		{change(raftpb.ConfChangeUpdateNode, 5, "c"), "3 node3 b, 5 node5 c; removed []"},
		{change(raftpb.ConfChangeRemoveNode, 3, ""), "5 node5 c; removed [3]"},
		{change(raftpb.ConfChangeRemoveNode, 3, ""), "5 node5 c; removed [3]"},
	} {
		before := m
		next, err := m.apply(c.change, &raftpb.ConfState{Voters: []uint64{5}})
		if err != nil {
			t.Fatal(err)
		}
		m = next
		var all []string
		for _, member := range m.members {
			all = append(all, fmt.Sprintf("%d %s %s", member.GetRaftId(), member.GetNodeId(), member.GetAddr()))
		}
		if got := fmt.Sprintf("%s; removed %v", strings.Join(all, ", "), m.removed); got != c.want {
			t.Errorf("after %s of %d: %q, want %q", c.change.GetType(), c.change.GetNodeId(), got, c.want)
		}
		if len(before.members) > 0 && &before.members[0] == &m.members[0] {
			t.Error("a change mutated the previous membership")
		}
	}
	if !m.onlyVoter(5) || m.onlyVoter(3) {
		t.Error("5 is the only voter")
	}
	if _, err := m.apply(&raftpb.ConfChange{NodeId: new(uint64(9)), Context: []byte{255}}, nil); err == nil {
		t.Error("an undecodable member was accepted")
	}
}

func TestMixedGroupOptions(t *testing.T) {
	t.Parallel()
	base := Config{FS: vfs.NewMem(), Dir: "raft", Key: [32]byte{1}, StateMachine: &recorder{}}
	native, err := base.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	base.Group = Mixed
	mixed, err := base.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if native.Tick != 80*time.Millisecond || mixed.Tick != time.Second {
		t.Errorf("the ticks are %s and %s, want 80ms and 1s", native.Tick, mixed.Tick)
	}
	n, m := native.options(1, nil, 0), mixed.options(1, nil, 0)
	if !n.PreVote || m.PreVote {
		t.Errorf("PreVote is %t and %t, want it in a native group only", n.PreVote, m.PreVote)
	}
	if m.MaxSizePerMsg != 65535 || m.MaxInflightMsgs != 256 {
		t.Errorf("a mixed group sends %d bytes and %d messages ahead", m.MaxSizePerMsg, m.MaxInflightMsgs)
	}
	for _, o := range []bool{n.CheckQuorum, m.CheckQuorum, n.DisableProposalForwarding, m.DisableProposalForwarding, n.AsyncStorageWrites, m.AsyncStorageWrites} {
		if !o {
			t.Errorf("a required option is disabled: %+v %+v", n, m)
		}
	}
}

func TestCanceledReadsAreDropped(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: Config{ElectionTicks: 10}, events: newMailbox[event](), done: make(chan struct{})}
	l := &loop{Node: n}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for round := range uint64(3) {
		for range 100 {
			if _, err := n.ReadIndex(ctx); model.KindOf(err) != model.Unavailable {
				t.Fatalf("got %v, want Unavailable", err)
			}
		}
		for _, e := range n.events.take() {
			if err := l.step(e); err != nil {
				t.Fatal(err)
			}
		}
		if round == 1 { // in the second round, reads are in flight to an unresponsive leader
			l.reads.inFlight = map[uint64][]read{round: l.reads.waiting}
			l.reads.waiting = nil
		}
		l.tickReads()
		if len(l.reads.waiting)+len(l.reads.inFlight) != 0 {
			t.Errorf("round %d: %d reads waiting and %d rounds in flight, want none", round, len(l.reads.waiting), len(l.reads.inFlight))
		}
	}
}

func TestIdleSoleMemberDoesNotTick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l := startRecorded(t)
		time.Sleep(time.Hour)
		l.propose(n, "write")
		time.Sleep(time.Hour)
		wantEvents(t, l, "apply write")
		ticks := make(chan int)
		n.events.put(event{do: func(l *loop) error {
			ticks <- l.ticks
			return nil
		}})
		if got := <-ticks; got > 2 {
			t.Errorf("%d ticks in two hours, want one after the election and one after the write", got)
		}
	})
}
