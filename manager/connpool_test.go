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

// isClosed reports whether a pool and all its connections are closed.
func isClosed(c grpc.ClientConnInterface) bool {
	p := c.(*connPool) //nolint:forcetypeassert // always a pool here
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
			t.Error("the pool was closed before it could drain")
		}
		again := get("b") // b rejoins
		c.retain(map[string]bool{"a": true, "b": true})
		<-time.After(2 * time.Second)
		if !isClosed(b) || isClosed(a) || again == b || isClosed(again) || get("a") != a || get("b") != again {
			t.Errorf("closed: former member %t, member %t, rejoined member %t; want only the first", isClosed(b), isClosed(a), isClosed(again))
		}
		c.retain(map[string]bool{"a": true})
		c.close()
		if !isClosed(a) || !isClosed(again) {
			t.Error("a pool is still open after close")
		}
		if _, err := c.get("a"); model.KindOf(err) != model.Unavailable {
			t.Errorf("get after close: got %v, want Unavailable", err)
		}
	})
}

// Forwarding a thousand agent sessions exceeds the server's per-connection stream limit.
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
		for range 2 { // finished streams free their slots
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
		if got, want := len(conn.(*connPool).conns), 3*rpc.DefaultMaxStreams/maxRequestsPerConn; got != want { //nolint:forcetypeassert // always a pool here
			t.Errorf("%d connections, want %d", got, want)
		}
	})
}
