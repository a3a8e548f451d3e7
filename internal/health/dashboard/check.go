package dashboard

import (
	"context"

	"skep/api/skep"
)

// printedCheck is the output of a health check. A page that follows a name outlasts the service, and the redactor of
// the next service does not know the values of this one.
type printedCheck struct{ serviceID, output string }

// checkOutput returns what a failed health check printed last in the task or, without a task ID, in a task of the
// service. Only the task's node has the output, so it is empty at first.
func (s *Server) checkOutput(r request, serviceID, taskID string, redactor redactor) string {
	a := r.polls.check.latest(r, func(ctx context.Context) (printedCheck, error) {
		client := skep.NewInsightClient(s.cfg.Conn)
		if taskID != "" {
			e, err := client.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID})
			return printedCheck{serviceID, e.GetCheckOutput()}, err
		}
		e, err := client.ExplainService(ctx, &skep.ExplainServiceRequest{ServiceId: serviceID})
		return printedCheck{serviceID, e.GetCheckOutput()}, err
	})
	if a.response.serviceID != serviceID {
		return ""
	}
	return redactor.message(a.response.output)
}
