package command

import (
	"context"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
)

// WithClient calls f with the client of a service.
func WithClient[T any](c *Connection, newClient func(grpc.ClientConnInterface) T, f func(T) error) error {
	if _, err := c.Dial(); err != nil {
		return err
	}
	return f(newClient(RetryingConn{CurrentConn{c}, c.Notices}))
}

// CurrentConn sends each call to the server that the connection has at that time, which WithFailover may change.
type CurrentConn struct{ *Connection }

// Invoke connects if necessary, and makes a unary call.
func (c CurrentConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	conn, err := c.Dial()
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, request, response, options...)
}

// NewStream connects if necessary, and opens a stream.
func (c CurrentConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, options...)
}

// Control returns a client for SwarmKit's control API. It retries as [RetryingConn] does.
func (c *Connection) Control() (api.ControlClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return api.NewControlClient(RetryingConn{conn, c.Notices}), nil
}

// Rollout returns a client for the updates of services. It retries as [RetryingConn] does.
func (c *Connection) Rollout() (skep.RolloutClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewRolloutClient(RetryingConn{conn, c.Notices}), nil
}

// Local returns a client for the node itself. It connects only to the target's first server.
func (c *Connection) Local() (skep.LocalClient, error) {
	conn, err := c.DialNode()
	if err != nil {
		return nil, err
	}
	return skep.NewLocalClient(conn), nil
}

// Insight returns a client for the explanations of tasks and of the swarm's health. It does not retry.
func (c *Connection) Insight() (skep.InsightClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewInsightClient(conn), nil
}

// Maintenance returns a client for drains and rebalancing. It retries as [RetryingConn] does.
func (c *Connection) Maintenance() (skep.MaintenanceClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewMaintenanceClient(RetryingConn{conn, c.Notices}), nil
}

// Deploys returns a client for the records of deploys. It retries as [RetryingConn] does.
func (c *Connection) Deploys() (skep.DeploysClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewDeploysClient(RetryingConn{conn, c.Notices}), nil
}
