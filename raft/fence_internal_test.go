package raft

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// TestFenceRules runs testdata/fence.txt. Each case gives a member's initial disk state, its
// later responses and the watermarks that peers report.
func TestFenceRules(t *testing.T) {
	t.Parallel()
	datadriven.RunTest(t, "testdata/fence.txt", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		l, prev := loopFromArgs(t, d), false
		var out []string
		for line := range strings.SplitSeq(d.Input, "\n") {
			err := act(t, l, strings.Fields(line))
			switch {
			case model.KindOf(err) == model.Precondition && strings.Contains(err.Error(), "older than what it has acknowledged"):
				return line + ": it exits\n"
			case err != nil:
				t.Fatal(err)
			case l.fence.open != prev:
				prev = l.fence.open
				out = append(out, line+": it may vote")
			}
		}
		if len(out) == 0 {
			return "it may not vote\n"
		}
		return strings.Join(out, "\n") + "\n"
	})
}

// loopFromArgs builds member 1's loop from the directive: the stored term, last index and
// commit index, and the voters, other members and removed members.
func loopFromArgs(t *testing.T, d *datadriven.TestData) *loop {
	t.Helper()
	group := Native
	if d.HasArg("mixed") {
		group = Mixed
	}
	n := &Node{cfg: Config{Group: group, ElectionTicks: 10}, id: 1}
	n.Tune(Tuning{})
	l := &loop{Node: n, commit: uint64(number(t, d, "commit"))}
	l.term, l.last = uint64(number(t, d, "term")), uint64(number(t, d, "last"))
	m := &membership{conf: &raftpb.ConfState{Voters: list(t, d, "voters")}, removed: list(t, d, "removed")}
	for _, id := range append(list(t, d, "voters"), list(t, d, "others")...) {
		m.members = append(m.members, &api.RaftMember{RaftId: id})
	}
	n.members.Store(m)
	n.applied.Store(l.commit)
	var err error
	if l.fence, err = l.newFence(); err != nil {
		t.Fatal(err)
	}
	if d.HasArg("replaying") {
		n.members.Store(&membership{conf: &raftpb.ConfState{}})
		n.applied.Store(0)
	}
	return l
}

func number(t *testing.T, d *datadriven.TestData, key string) int {
	t.Helper()
	n := 0
	d.MaybeScanArgs(t, key, &n)
	return n
}

func list(t *testing.T, d *datadriven.TestData, key string) []uint64 {
	t.Helper()
	arg, ok := d.Arg(key)
	if !ok {
		return nil
	}
	var ids []uint64
	for _, v := range arg.Vals {
		ids = append(ids, parse(t, v))
	}
	return ids
}

func parse(t *testing.T, s string) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func parseMark(t *testing.T, s string) watermark {
	t.Helper()
	term, index, _ := strings.Cut(s, "/")
	return watermark{parse(t, term), parse(t, index)}
}

// act executes one input line: "starts", "acknowledges 5/7", "votes 6", "sees-term 9",
// "added 4", "2 reports" with an optional watermark for member 1, or "2 leads 5/7" with the
// leader's term and commit index.
func act(t *testing.T, l *loop, words []string) error {
	t.Helper()
	switch words[0] {
	case "starts":
		return l.checkFence()
	case "acknowledges":
		acked := parseMark(t, words[1])
		l.fence.recordOwn([]*raftpb.Message{{Type: raftpb.MsgAppResp.Enum(), Term: &acked.term, Index: &acked.index}})
	case "votes":
		l.fence.recordOwn([]*raftpb.Message{{Type: raftpb.MsgVoteResp.Enum(), Term: new(parse(t, words[1]))}})
	case "refuses":
		l.fence.recordOwn([]*raftpb.Message{{Type: raftpb.MsgAppResp.Enum(), Term: new(parse(t, words[1])), Index: new(uint64(999)), Reject: new(true)}})
	case "sees-term":
		l.term = parse(t, words[1])
	case "added":
		m := *l.members.Load()
		m.members = append(m.members[:len(m.members):len(m.members)], &api.RaftMember{RaftId: parse(t, words[1])})
		l.members.Store(&m)
		l.fence.recheck = true
		return l.checkFence()
	default:
		return actOther(t, l, parse(t, words[0]), words[1:])
	}
	return nil
}

func actOther(t *testing.T, l *loop, from uint64, words []string) error {
	t.Helper()
	switch words[0] {
	case "reports":
		var had []*skep.Had
		if len(words) > 1 {
			cur := parseMark(t, words[1])
			had = []*skep.Had{{Member: 7, Term: 99, Index: 99}, {Member: 1, Term: cur.term, Index: cur.index}, {}}
		}
		return l.receiveWatermarks(from, had)
	case "leads":
		cur := parseMark(t, words[1])
		return l.checkRollback(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &from, Term: &cur.term, Commit: &cur.index})
	default:
		t.Fatalf("unknown action %q", words)
		return nil
	}
}

func TestNonMemberWatermarksAreIgnored(t *testing.T) {
	t.Parallel()
	n := &Node{id: 1}
	n.members.Store(&membership{conf: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}, members: []*api.RaftMember{{RaftId: 1}, {RaftId: 2}, {RaftId: 3}}, removed: []uint64{4}})
	l := &loop{Node: n, term: 9, last: 9}
	var err error
	if l.fence, err = l.newFence(); err != nil {
		t.Fatal(err)
	}
	for _, report := range []struct {
		by  uint64
		had []*skep.Had
	}{
		{2, []*skep.Had{{Member: 3, Term: 5, Index: 7}, {Member: 4, Term: 5, Index: 7}, {Member: 2, Term: 5, Index: 6}, {Member: 1, Term: 1, Index: 1}}},
		{3, []*skep.Had{{Member: 3, Term: 4, Index: 99}, {Member: 2, Term: 6, Index: 1}, {}}}, // one stale, one from a later term
		{4, []*skep.Had{{Member: 3, Term: 50, Index: 7}}},                                     // removed member
		{8, []*skep.Had{{Member: 2, Term: 50, Index: 7}}},                                     // non-member
	} {
		if err := l.receiveWatermarks(report.by, report.had); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, h := range n.Had() {
		got = append(got, strings.Join([]string{strconv.FormatUint(h.GetMember(), 10), strconv.FormatUint(h.GetTerm(), 10), strconv.FormatUint(h.GetIndex(), 10)}, "/"))
	}
	if want := "2/6/1 3/5/7"; strings.Join(got, " ") != want {
		t.Errorf("watermarks = %q, want %q", got, want)
	}
	n.watermarks.forget([]uint64{2})
	if len(n.Had()) != 1 {
		t.Error("the watermark of a removed member was kept")
	}
	for id := range uint64(2 * maxWatermarks) {
		n.watermarks.raise(id+100, watermark{1, 1})
	}
	if got := len(n.Had()); got > maxWatermarks {
		t.Errorf("got %d watermarks, want at most maxWatermarks", got)
	}
}

// Raft may lose leadership within a batch of messages, before the loop notices. Its Progress
// then includes unsynced proposals. Recording that as a watermark could later make this member
// exit as rolled back.
func TestDeposedLeaderRecordsNoUnsyncedWatermark(t *testing.T) {
	t.Parallel()
	n := &Node{id: 1, cfg: Config{ElectionTicks: 10, HeartbeatTicks: 1, Log: slog.New(slog.DiscardHandler)}}
	n.Tune(Tuning{})
	disk := etcdraft.NewMemoryStorage()
	first := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: []uint64{1}}}}
	if err := disk.ApplySnapshot(first); err != nil {
		t.Fatal(err)
	}
	raw, err := etcdraft.NewRawNode(n.cfg.options(n.id, disk, 1))
	if err != nil {
		t.Fatal(err)
	}
	step := func(m *raftpb.Message) {
		t.Helper()
		if err := raw.Step(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := raw.Campaign(); err != nil {
		t.Fatal(err)
	}
	for raw.HasReady() {
		for _, m := range raw.Ready().Messages {
			if m.GetTo() != etcdraft.LocalAppendThread {
				continue
			}
			if err := disk.Append(m.GetEntries()); err != nil {
				t.Fatal(err)
			}
			for _, synced := range m.GetResponses() {
				step(synced)
			}
		}
	}
	synced, err := disk.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	term := raw.BasicStatus().GetTerm()
	l := &loop{Node: n, raw: raw, state: etcdraft.StateLeader, term: term, termStart: synced}
	step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &n.id, Entries: []*raftpb.Entry{{Data: []byte("not synced")}}})
	l.updateProgress()
	step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: &n.id, Term: new(term + 1)})
	l.updateProgress()
	if got, want := n.watermarks.byID[n.id], (watermark{term, synced}); got != want {
		t.Errorf("watermark = %v, want %v", got, want)
	}
}
