package nodelinknode

import (
	"cmp"
	"context"

	"skep/api/skep"
)

// backup answers a request of a backup or a restore. Such requests come only from the leader, which limits them.
func (r *Responder) backup(ctx context.Context, s *session, request *skep.NodeBackupRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if request.GetAction() != skep.NodeBackupRequest_PROBE {
		defer r.takeTurn(cmp.Or(request.GetRestoreId(), "backup"), cancel)()
	}
	reply, err := r.cfg.Backup(ctx, request)
	if err != nil {
		return err
	}
	return s.send(&skep.NodeMessage{Message: &skep.NodeMessage_Backup{Backup: reply}})
}
