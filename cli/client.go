package cli

import (
	"context"

	"google.golang.org/grpc"
)

// withClient calls f with the client of a service.
func withClient[T any](c *connection, newClient func(grpc.ClientConnInterface) T, f func(T) error) error {
	if _, err := c.dial(); err != nil {
		return err
	}
	return f(newClient(retryingConn{currentConn{c}, c.notices}))
}

// currentConn sends each call to the server that the connection has at that time, which withFailover may change.
type currentConn struct{ *connection }

func (c currentConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	conn, err := c.dial()
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, request, response, options...)
}

func (c currentConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, options...)
}
