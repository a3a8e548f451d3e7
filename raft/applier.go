package raft

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// applyRequest is a unit of work for the applier. Exactly one field is set.
type applyRequest struct {
	elected  uint64 // the term in which this member became leader
	deposed  bool
	snapshot bool
	restore  *restoreRequest
	apply    *raftpb.Message
}

// applyBytes is the approximate size of one call to StateMachine.Apply.
const applyBytes = 1 << 20

// applier calls the state machine.
type applier struct {
	*Node
	elected uint64 // the term won; reset once all earlier entries are applied
	leading bool   // Lead was called and Follow was not
	growth  logGrowth
}

func (n *Node) runApplier(ctx context.Context) error {
	a := &applier{Node: n}
	defer a.follow()
	for {
		requests, ok := n.applies.wait(ctx)
		if !ok {
			return nil
		}
		for _, o := range requests {
			if ctx.Err() != nil {
				return nil
			}
			a.applyStart.Store(a.elapsed())
			err := a.handle(ctx, o)
			a.applyStart.Store(0)
			if err != nil {
				return err
			}
		}
	}
}

func (a *applier) handle(ctx context.Context, o applyRequest) error {
	switch {
	case o.elected != 0:
		a.elected = o.elected
	case o.deposed:
		a.elected = 0
		a.follow()
		a.reportRefused()
	case o.restore != nil:
		return a.restoreReceived(ctx, o.restore)
	case o.snapshot:
		a.snapshotRequested.Store(false)
		return a.forceSnapshot(ctx)
	default:
		if err := a.apply(ctx, o.apply.GetEntries()); err != nil {
			return err
		}
		for _, r := range o.apply.GetResponses() {
			a.events.put(event{msg: r})
		}
	}
	return nil
}

func (a *applier) follow() {
	if a.leading {
		a.leading = false
		a.cfg.StateMachine.Follow()
	}
}

func (a *applier) apply(ctx context.Context, entries []*raftpb.Entry) error {
	normal := make([]Entry, 0, len(entries))
	size := 0
	flush := func() error {
		if len(normal) == 0 {
			return nil
		}
		if err := a.cfg.StateMachine.Apply(normal); err != nil {
			return fmt.Errorf("apply entries %d to %d of the raft log: %w", normal[0].Index, normal[len(normal)-1].Index, err)
		}
		a.metrics.applied(len(normal))
		normal, size = normal[len(normal):], 0
		a.applyStart.Store(a.elapsed()) // a long backlog is not a stall
		return nil
	}
	for _, e := range entries {
		a.growth.add(e)
		if size += len(e.GetData()); size > applyBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		switch {
		case e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0:
			normal = append(normal, Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()})
		case e.GetType() == raftpb.EntryConfChange:
			if err := errors.Join(flush(), a.changeMembers(ctx, e)); err != nil {
				return err
			}
		case e.GetType() != raftpb.EntryNormal:
			return fmt.Errorf("raft log entry %d has unsupported type %s", e.GetIndex(), e.GetType())
		}
	}
	if err := flush(); err != nil {
		return err
	}
	last := entries[len(entries)-1]
	a.applied.Store(last.GetIndex())
	a.cfg.StateMachine.Applied(last.GetIndex(), last.GetTerm())
	if err := a.maybeSnapshot(ctx, last); err != nil {
		return fmt.Errorf("take a snapshot at entry %d of the raft log: %w", last.GetIndex(), err)
	}
	if a.elected != 0 && last.GetTerm() == a.elected {
		// This is the empty entry that starts the leader's term, because nothing is proposed
		// before Lead.
		a.leading = true
		a.cfg.StateMachine.Lead(a.elected)
		a.elected = 0
	}
	return nil
}

// changeMembers has the loop, which owns the RawNode, apply a membership change.
func (a *applier) changeMembers(ctx context.Context, e *raftpb.Entry) error {
	cc := &raftpb.ConfChange{}
	if err := proto.Unmarshal(e.GetData(), cc); err != nil {
		return fmt.Errorf("decode the membership change in raft log entry %d: %w", e.GetIndex(), err)
	}
	changed := make(chan error, 1)
	a.events.put(event{change: cc, index: e.GetIndex(), changed: changed})
	select {
	case err := <-changed:
		return err
	case <-ctx.Done():
		return nil
	}
}
