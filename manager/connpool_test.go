package manager

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"skep/internal/testing/memnet"
	"skep/model"
	"skep/rpc"
)

// isClosed reports whether a way takes no more requests, and none of its connections is open.
func isClosed(c grpc.ClientConnInterface) bool {
	p := c.(*connPool) //nolint:forcetypeassert // of this test
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed && !slices.ContainsFunc(p.conns, func(c *pooledConn) bool { return c.GetState() != connectivity.Shutdown })
}

func TestRetiredPoolsDrainBeforeClosing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &peerPools{dial: func(addr string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		}}
		get := func(addr string) grpc.ClientConnInterface {
			t.Helper()
			conn, err := c.get(addr)
			if err != nil {
				t.Fatal(err)
			}
			return conn
		}
		a, b := get("a"), get("b")
		c.retain(map[string]bool{"a": true})
		<-time.After(drainTimeout - time.Second)
		if isClosed(b) {
			t.Error("it was closed before it could answer")
		}
		again := get("b") // it is a member again
		c.retain(map[string]bool{"a": true, "b": true})
		<-time.After(2 * time.Second)
		if !isClosed(b) || isClosed(a) || again == b || isClosed(again) || get("a") != a || get("b") != again {
			t.Errorf("closed: the former member's %t, the member's %t, the new one's %t; want the first alone", isClosed(b), isClosed(a), isClosed(again))
		}
		c.retain(map[string]bool{"a": true})
		c.close()
		if !isClosed(a) || !isClosed(again) {
			t.Error("one is open after all were closed")
		}
		if _, err := c.get("a"); model.KindOf(err) != model.Unavailable {
			t.Errorf("another one is made then: %v", err)
		}
	})
}

// The sessions of a thousand agents that are passed on need more streams than a server takes on one
// connection.
func TestPoolGrowsWhenFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		listener, err := n.AddHost("leader", "10.0.0.2").Listen("tcp", ":4242")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.MaxConcurrentStreams(rpc.DefaultMaxStreams), grpc.UnknownServiceHandler(func(_ any, session grpc.ServerStream) error {
			if err := session.SendHeader(metadata.MD{}); err != nil {
				return err
			}
			<-session.Context().Done()
			return nil
		}))
		defer server.Stop()
		go func() { _ = server.Serve(listener) }()
		host := n.AddHost("follower", "10.0.0.1")
		c := &peerPools{dial: func(addr string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return host.DialContext(ctx, "tcp", addr) }))
		}}
		defer c.close()
		conn, err := c.get("leader:4242")
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // what has ended makes room
			ctx, end := context.WithTimeout(t.Context(), time.Minute)
			for i := range 3 * rpc.DefaultMaxStreams {
				stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/of/agents")
				if err == nil {
					_, err = stream.Header()
				}
				if err != nil {
					t.Fatalf("session %d: %v", i+1, err)
				}
			}
			end()
			synctest.Wait()
		}
		if got, want := len(conn.(*connPool).conns), 3*rpc.DefaultMaxStreams/maxRequestsPerConn; got != want { //nolint:forcetypeassert // of this test
			t.Errorf("%d connections, want %d", got, want)
		}
	})
}
