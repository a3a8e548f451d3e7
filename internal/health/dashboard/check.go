package dashboard

import (
	"context"

	"skep/api/skep"
)

// checkOutput returns what a failed health check printed last in the task or, without a task ID, in a task of the
// service. Only the task's node has the output, so it is empty at first.
func (s *Server) checkOutput(r request, serviceID, taskID string, redactor redactor) string {
	a := r.polls.check.latest(r, func(ctx context.Context) (string, error) {
		client := skep.NewInsightClient(s.cfg.Conn)
		if taskID != "" {
			e, err := client.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID})
			return e.GetCheckOutput(), err
		}
		e, err := client.ExplainService(ctx, &skep.ExplainServiceRequest{ServiceId: serviceID})
		return e.GetCheckOutput(), err
	})
	return redactor.message(a.response)
}
