package manager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

// ErrNobodyLeads is returned by Leave if no leader was seen before its context was done.
var ErrNobodyLeads = errors.New("the swarm has no leader")

// Leave removes this manager from raft, transferring leadership first if necessary. It fails if
// the remaining managers would lose quorum. Transient errors are retried until ctx is done.
func (m *Manager) Leave(ctx context.Context) error {
	lastErr, sawLeader := ErrNobodyLeads, false
	for {
		select {
		case <-m.removed: // may happen before the RPC returns
			return nil
		default:
		}
		if ctx.Err() != nil && !sawLeader {
			return ErrNobodyLeads
		}
		if ctx.Err() != nil {
			return fmt.Errorf("timed out leaving the raft cluster: %w", lastErr)
		}
		leader, changed := m.leader.get()
		sawLeader = sawLeader || leader.Addr != "" || group{m}.status().Leader != 0
		switch done, err := m.leaveOnce(ctx, leader.Addr); {
		case done:
			return err
		case err != nil && ctx.Err() == nil:
			lastErr = err
		}
		timer := time.NewTimer(minRetryDelay)
		select {
		case <-changed:
		case <-m.removed:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// leaveOnce transfers leadership if this manager is the leader, and otherwise calls Leave on the
// leader. done is false if the caller should try again.
func (m *Manager) leaveOnce(ctx context.Context, leader string) (done bool, err error) {
	current := group{m}.status()
	if current.Leader == current.ID {
		err := group{m}.TransferLeadership(ctx, 0)
		return err != nil && model.KindOf(err) != model.Unavailable, err
	}
	if leader == "" {
		return false, nil
	}
	conn, err := m.conns.get(leader)
	if err != nil {
		return true, err
	}
	_, err = api.NewRaftMembershipClient(conn).Leave(ctx, &api.LeaveRequest{Node: &api.RaftMember{RaftId: current.ID}})
	switch status.Code(err) {
	case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
		return false, err
	case codes.Canceled: // this manager closed its connections after being removed
		return false, err
	default:
		return true, err
	}
}
