package stackserver

import (
	"context"

	"google.golang.org/grpc"

	"skep/api/skep"
)

// dataRollbacks serves DataRollbacks.
type dataRollbacks struct {
	skep.UnimplementedDataRollbacksServer
	stacks *Server
}

// DataRollbacks returns the DataRollbacks service.
func (s *Server) DataRollbacks() skep.DataRollbacksServer { return dataRollbacks{stacks: s} }

// PlanDataRollback chooses the backup for a rollback.
func (d dataRollbacks) PlanDataRollback(ctx context.Context, r *skep.PlanDataRollbackRequest) (*skep.DataRollbackPlan, error) {
	return d.stacks.Leader.PlanDataRollback(ctx, r)
}

// StartDataRollback receives the stack of a rollback, and hands it to the leader.
func (d dataRollbacks) StartDataRollback(stream grpc.ClientStreamingServer[skep.StartDataRollbackRequest, skep.DataRollback]) error {
	var first *skep.StartDataRollbackRequest
	r, err := d.stacks.receive(stream.Context(), func() (*skep.StackPart, error) {
		message, err := stream.Recv()
		if first == nil {
			first = message
		}
		return message.GetPart(), err
	})
	if err != nil {
		return err
	}
	started, err := d.stacks.Leader.StartDataRollback(stream.Context(), r, first.GetConfirmed(), first.GetExcept())
	if err != nil {
		return err
	}
	return stream.SendAndClose(started)
}
