package raft

import (
	"context"
	"time"

	etcdraft "go.etcd.io/raft/v3"

	"skep/model"
)

// elapsed returns the nanoseconds since the node was created, at least 1.
func (n *Node) elapsed() int64 { return max(int64(time.Since(n.created)), 1) }

// applyStallFactor is how many election timeouts one apply may take. It is generous
// because applying is CPU-bound, and a transfer would only add load.
const applyStallFactor = 5

// stepDownReason returns why this member should give up leadership, or "".
func (l *loop) stepDownReason() string {
	switch {
	case l.Full() != nil:
		return "disk is full"
	case l.stalled(&l.appendStart, l.ElectionTime()):
		return "disk is stalled"
	case l.stalled(&l.applyStart, applyStallFactor*l.ElectionTime()):
		return "state machine is stalled"
	}
	return ""
}

func (l *loop) stalled(since interface{ Load() int64 }, limit time.Duration) bool {
	at := since.Load()
	return at != 0 && time.Duration(l.elapsed()-at) > limit
}

// transferTarget returns the most up-to-date voter not known to be unreachable, or
// zero.
func (l *loop) transferTarget() uint64 {
	l.updateProgress()
	members := l.members.Load()
	best := uint64(0)
	for id, p := range l.progress {
		if reachable, known := l.connectivity.get(id); !members.isVoter(id) || p.known && !p.active || known && !reachable {
			continue
		}
		if b := l.progress[best]; best == 0 || p.match > b.match || p.match == b.match && id < best {
			best = id
		}
	}
	return best
}

// transfers holds pending TransferLeadership calls.
type transfers struct {
	waiting      []*transfer
	lastStepDown int // tick of the last transfer caused by stepDownReason
}

type transfer struct {
	to      uint64 // 0 selects transferTarget
	started bool
	result  chan<- error
	done    <-chan struct{}
}

// TransferLeadership transfers leadership to the given voter, or to the most up-to-date
// one if to is zero. It returns nil once another member is the leader. The error is of
// kind model.Precondition if there is no such voter, and model.Unavailable if a retry
// may succeed.
func (n *Node) TransferLeadership(ctx context.Context, to uint64) error {
	result := make(chan error, 1)
	t := &transfer{to: to, result: result, done: ctx.Done()}
	n.events.put(event{do: func(l *loop) error {
		l.transfers.waiting = append(l.transfers.waiting, t)
		return nil
	}})
	select {
	case err := <-result:
		return err
	case <-n.done:
		return nil
	case <-ctx.Done():
		return model.Errorf(model.Unavailable, "transfer leadership: no new leader yet: %w", context.Cause(ctx))
	}
}

// advanceTransfers starts requested transfers and completes finished ones.
func (l *loop) advanceTransfers() {
	if len(l.transfers.waiting) == 0 {
		return
	}
	now := l.raw.BasicStatus() // newer than the last Ready
	leads := now.RaftState == etcdraft.StateLeader
	var pending []*transfer
	for _, t := range l.transfers.waiting {
		select {
		case <-t.done:
			continue
		default:
		}
		switch {
		case !leads && now.Lead != etcdraft.None:
			t.result <- nil
			continue
		case !leads: // an election is in progress
		case !t.started:
			if err := l.startTransfer(t); err != nil {
				t.result <- err
				continue
			}
		case now.LeadTransferee == etcdraft.None:
			t.result <- model.Errorf(model.Unavailable, "transfer leadership: the target did not take over in time: try again")
			continue
		}
		pending = append(pending, t)
	}
	l.transfers.waiting = pending
}

func (l *loop) startTransfer(t *transfer) error {
	to := t.to
	switch {
	case to == 0:
		if l.members.Load().onlyVoter(l.id) {
			return model.Errorf(model.Precondition, "transfer leadership: there is no other voting manager: add one first")
		}
		if to = l.transferTarget(); to == 0 {
			return model.Errorf(model.Unavailable, "transfer leadership: no other voting manager is reachable: bring one back online or add one first")
		}
	case to == l.id || !l.members.Load().isVoter(to):
		return model.Errorf(model.Precondition, "transfer leadership: %x is not another voting manager", to)
	}
	t.started = true
	l.raw.TransferLeader(to)
	return nil
}

// HandOver tries to transfer leadership before a shutdown. It waits for at most the
// election timeout in Config, ignoring Tune.
func (n *Node) HandOver(ctx context.Context) {
	k, members := n.published.Load(), n.members.Load()
	if k.lead != n.id || len(members.conf.GetVoters()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(n.cfg.ElectionTicks)*n.cfg.Tick)
	defer cancel()
	if err := n.TransferLeadership(ctx, 0); err != nil {
		n.cfg.Log.Info("failed to transfer leadership", "raft.id", n.id, "error", err)
	}
}
