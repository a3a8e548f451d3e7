package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/sys/backoff"
	"skep/raft"
)

const (
	// joinTimeout bounds one Join call, which includes the leader's dial-back and a commit.
	joinTimeout = 10 * time.Second
	// Bounds of the delay between join attempts.
	minRetryDelay, maxRetryDelay = 100 * time.Millisecond, 2 * time.Second
)

// join sends Join to each known manager in turn until one succeeds or ctx is done. A rejection is
// final unless Config.Settled is set.
func (m *Manager) join(ctx context.Context) (*raft.JoinInfo, error) {
	retry := backoff.Backoff{Initial: minRetryDelay, Max: maxRetryDelay}
	for {
		addrs := m.cfg.Managers()
		if len(addrs) == 0 {
			return nil, fmt.Errorf("this manager has no raft log and knows no other manager: the raft directory was replaced or emptied; restore it from a backup, or start over with an empty state directory")
		}
		for _, addr := range addrs {
			info, err := m.requestJoin(ctx, addr)
			switch {
			case err == nil:
				return info, nil
			case ctx.Err() != nil:
				return nil, ctx.Err()
			}
			m.joinStatus.set(fmt.Sprintf("joining the raft cluster; %s: %s", addr, status.Convert(err).Message()))
			m.cfg.Log.WarnContext(ctx, "failed to join the raft cluster", slog.String("addr", addr), slog.Any("error", err))
			switch status.Code(err) {
			case codes.FailedPrecondition, codes.InvalidArgument, codes.NotFound:
				if !m.cfg.Settled {
					return nil, fmt.Errorf("join the managers at %s: %s", addr, status.Convert(err).Message())
				}
			default:
			}
		}
		if err := retry.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// requestJoin calls Join on the manager at addr, which forwards it to the leader. Existing
// members use the same call to update their address.
func (m *Manager) requestJoin(ctx context.Context, addr string) (*raft.JoinInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	conn, err := m.cfg.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := m.checkJoin(ctx, conn); err != nil {
		return nil, err
	}
	return join(metadata.AppendToOutgoingContext(ctx, ca.VersionMetadata, m.cfg.Version), conn, m.cfg.Addr)
}

func join(ctx context.Context, conn grpc.ClientConnInterface, addr string) (*raft.JoinInfo, error) {
	r, err := api.NewRaftMembershipClient(conn).Join(ctx, &api.JoinRequest{Addr: addr})
	if err != nil {
		return nil, err
	}
	return &raft.JoinInfo{ID: r.GetRaftId(), Members: r.GetMembers(), Removed: r.GetRemovedMembers()}, nil
}

// requireSkepManager returns a FailedPrecondition error if conn leads to a Docker manager. Docker
// would add this manager as a voter immediately, without the checks and the backup of a takeover.
//
// The probe is a replication stream without a hello. It has no side effects, and every version of
// Skep rejects it with InvalidArgument.
func requireSkepManager(ctx context.Context, conn grpc.ClientConnInterface) error {
	stream, err := skep.NewReplicationClient(conn).Messages(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&skep.MessagesRequest{}); err != nil && !errors.Is(err, io.EOF) { // Recv returns the status
		return err
	}
	switch _, err := stream.Recv(); status.Code(err) {
	case codes.InvalidArgument:
		return nil
	case codes.Unimplemented:
		return status.Error(codes.FailedPrecondition, "this swarm is managed by Docker, and swarmd cannot be one of its managers: "+
			"remove this node with 'docker node rm --force', then join with the worker token and an empty state directory, or use --takeover")
	default:
		return err
	}
}
