package cli

import "google.golang.org/grpc"

// withClient calls f with the client of a service that older managers lack, and explains their error.
// feature names the service in that explanation.
func withClient[T any](c *connection, newClient func(grpc.ClientConnInterface) T, feature string, f func(T) error) error {
	conn, err := c.dial()
	if err != nil {
		return err
	}
	err = f(newClient(retryingConn{conn, c.notices}))
	if isUnimplemented(err) {
		return exitf(ExitError, "this manager or the leader predates %s: upgrade swarmd on the managers", feature)
	}
	return err
}
