package cli

import (
	"context"

	"skep/api"
	"skep/api/skep"
)

// convergence returns, by ID, how far services are from their specs. It is for commands that wait for a change.
// Services that no longer exist are omitted.
func (c *connection) convergence(ctx context.Context, services ...*api.Service) (map[string]*skep.ServiceConvergence, error) {
	r, err := c.askConvergence(ctx, services, false)
	return r.GetServices(), err
}

// listedStatuses returns the status of services by ID, for display. Services that no longer exist are omitted.
func (c *connection) listedStatuses(ctx context.Context, services ...*api.Service) (map[string]*skep.ServiceConvergence, error) {
	r, err := c.askConvergence(ctx, services, true)
	return r.GetServices(), err
}

func (c *connection) askConvergence(ctx context.Context, services []*api.Service, withRuns bool) (*skep.ConvergenceResponse, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	conn = retryingConn{conn, c.notices}
	ids := make([]string, len(services))
	for i, s := range services {
		ids[i] = s.Id
	}
	return skep.NewServiceInsightClient(conn).Convergence(ctx, &skep.ConvergenceRequest{ServiceIds: ids, WithRuns: withRuns})
}
