package engineclient

import (
	"context"
	"sync/atomic"

	"github.com/moby/moby/client"
)

// Client provides Docker clients for one engine.
type Client struct {
	options []client.Opt
	latest  atomic.Pointer[negotiated]
}

// negotiated is a Docker client and the API version that the engine announced when it was created.
type negotiated struct {
	client    *client.Client
	announced string
}

// newClient returns a Client. It does not connect yet.
func newClient(options ...client.Opt) (*Client, error) {
	first, err := client.New(options...)
	if err != nil {
		return nil, err
	}
	c := &Client{options: options}
	c.latest.Store(&negotiated{client: first})
	return c, nil
}

// Current pings the engine and returns a Docker client for its present version. If the engine does
// not answer, it returns the previous client, whose next request reports the error. Callers must
// neither keep nor close the result.
func (c *Client) Current(ctx context.Context) *client.Client {
	old := c.latest.Load()
	ping, err := old.client.Ping(ctx, client.PingOptions{})
	if err != nil || ping.APIVersion == old.announced {
		return old.client
	}
	// Docker's client can only lower the version that it has negotiated, so this needs a new one.
	fresh, err := client.New(c.options...)
	if err != nil {
		return old.client
	}
	if ping, err = fresh.Ping(ctx, client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		_ = fresh.Close()
		return old.client
	}
	replaced := c.latest.Swap(&negotiated{client: fresh, announced: ping.APIVersion})
	_ = replaced.client.Close() // closes only idle connections
	return fresh
}

// Close closes idle connections.
func (c *Client) Close() error { return c.latest.Load().client.Close() }
