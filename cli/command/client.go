package command

import (
	"context"

	"google.golang.org/grpc"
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

func (c CurrentConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	conn, err := c.Dial()
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, request, response, options...)
}

func (c CurrentConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, options...)
}
