package userport

import (
	"context"
	"log/slog"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/access/users"
	"skep/rpc"
)

// recordUse has the leader store which certificate the session presents, if that has changed. After a
// failure, the user's next connection tries again.
func (s *session) recordUse(u *skep.User) {
	// A short command may end its session before the write.
	ctx, cancel := context.WithTimeout(s.manager.ctx, rpc.LeaderWait)
	defer cancel()
	request := &skep.RecordCertificateUseRequest{UserId: u.GetId(), ExpiresAt: timestamppb.New(s.cert.NotAfter)}
	if err := s.manager.recordUse(ctx, request); err != nil {
		s.manager.log.DebugContext(ctx, "failed to record the use of a certificate", slog.String("user", u.GetName()),
			slog.Any("error", err))
	}
}

func (s *serving) recordUse(ctx context.Context, request *skep.RecordCertificateUseRequest) error {
	leader, _ := s.Leadership.Leader()
	if leader.Self || leader.Addr == "" { // without a leader, the store explains the failure
		_, err := (&users.Uses{Store: s.Store}).RecordUse(ctx, request)
		return err
	}
	conn, err := s.Leadership.Connect(leader)
	if err == nil {
		_, err = skep.NewUserCertificatesClient(conn).RecordUse(ctx, request)
	}
	return err
}
