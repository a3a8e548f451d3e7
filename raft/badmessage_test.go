package raft_test

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/testing/badinput"
	"skep/raft"
)

// plausible returns a message of the given type that is valid for the receiver's status.
func plausible(typ raftpb.MessageType, from uint64, to raft.Status) *raftpb.Message {
	m := &raftpb.Message{Type: typ.Enum(), From: &from, To: &to.ID, Term: &to.Term, Index: &to.LastIndex, LogTerm: &to.Term, Commit: &to.LastIndex}
	switch typ {
	case raftpb.MsgApp:
		for i := range uint64(2) {
			m.Entries = append(m.Entries, &raftpb.Entry{Term: &to.Term, Index: new(to.LastIndex + 1 + i), Data: []byte("x")})
		}
	case raftpb.MsgHeartbeatResp:
		m.Context = binary.LittleEndian.AppendUint64(nil, 1)
	case raftpb.MsgReadIndex:
		m.Term, m.Entries = nil, []*raftpb.Entry{{Data: make([]byte, 24)}}
	case raftpb.MsgReadIndexResp:
		m.Entries = []*raftpb.Entry{{Data: make([]byte, 24)}}
	case raftpb.MsgVote, raftpb.MsgPreVote:
		m.Term = new(to.Term + 1)
	default:
	}
	return m
}

// Messages that would make the raft library panic must not reach it. A member may
// stop with an error instead.
func TestMalformedMessagesDoNotPanic(t *testing.T) {
	t.Parallel()
	for _, typ := range []raftpb.MessageType{
		raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote,
		raftpb.MsgPreVoteResp, raftpb.MsgTimeoutNow, raftpb.MsgTransferLeader, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp,
	} {
		for _, leads := range []bool{true, false} {
			t.Run(map[bool]string{true: "to the leader", false: "to a follower"}[leads]+" "+typ.String(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { sendMutants(t, typ, leads) })
			})
		}
	}
}

func sendMutants(t *testing.T, typ raftpb.MessageType, leads bool) {
	smallSegments := func(c *raft.Config) { c.SegmentBytes = 16 << 10 } // cheap to preallocate
	g := newGroup(t, 1, 3, smallSegments)
	pair := func() (to *running, from uint64) {
		to, from = g.leader(), g.follower()
		if !leads {
			return g.running[from], to.node.ID()
		}
		return to, from
	}
	first, from := pair()
	as := first.node.Status()
	for what, mutant := range badinput.Mutants(plausible(typ, from, as)) {
		to, from := pair()
		m := mutant.(*raftpb.Message)
		retarget(m, from, as, to.node.Status())
		if err := to.node.Step(t.Context(), m); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		<-time.After(100 * time.Millisecond)
		select {
		case err := <-to.err:
			if to.err <- err; err == nil {
				t.Fatalf("%s: the member exited without an error", what)
			}
			g = newGroup(t, 1, 3, smallSegments)
		default:
		}
	}
}

// retarget updates the IDs, terms and indexes in m from the receiver's old status to its
// current one.
func retarget(m *raftpb.Message, from uint64, was, is raft.Status) {
	if m.GetTo() == was.ID && m.GetFrom() != 0 {
		m.From, m.To = &from, &is.ID
	}
	if m.GetTerm() == was.Term {
		m.Term = &is.Term
	}
	if m.GetIndex() == was.LastIndex {
		m.Index, m.LogTerm = &is.LastIndex, &is.Term
	}
	for i, e := range m.GetEntries() {
		if e.GetIndex() == was.LastIndex+1+uint64(i) {
			e.Index = new(is.LastIndex + 1 + uint64(i))
		}
		if e.GetTerm() == was.Term {
			e.Term = &is.Term
		}
	}
}
