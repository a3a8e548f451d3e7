package command

import (
	"context"

	"skep/api"
	"skep/api/skep"
)

// Convergence returns, by ID, how far services are from their specs. It is for commands that wait for a change.
// Services that no longer exist are omitted.
func (c *Connection) Convergence(ctx context.Context, services ...*api.Service) (map[string]*skep.ServiceConvergence, error) {
	r, err := c.askConvergence(ctx, services, false)
	return r.GetServices(), err
}

// ListedStatuses returns the status of services by ID, for display. Services that no longer exist are omitted.
func (c *Connection) ListedStatuses(ctx context.Context, services ...*api.Service) (map[string]*skep.ServiceConvergence, error) {
	r, err := c.askConvergence(ctx, services, true)
	return r.GetServices(), err
}

func (c *Connection) askConvergence(ctx context.Context, services []*api.Service, withRuns bool) (*skep.ConvergenceResponse, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	conn = RetryingConn{conn, c.Notices}
	ids := make([]string, len(services))
	for i, s := range services {
		ids[i] = s.Id
	}
	return skep.NewServiceInsightClient(conn).Convergence(ctx, &skep.ConvergenceRequest{ServiceIds: ids, WithRuns: withRuns})
}
