package client

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func TestDialPassesTheAddressUnchanged(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{"127.0.0.1:1", "localhost:1", "[::1]:1", "[::1%lo]:1", "[::1%25]:1"} {
		dialed := make(chan string, 1)
		conn, err := Dial(addr, insecure.NewCredentials(), grpc.WithContextDialer(func(_ context.Context, got string) (net.Conn, error) {
			select {
			case dialed <- got:
			default:
			}
			return nil, errors.New("refused")
		}))
		if err != nil {
			t.Fatalf("Dial(%q): %v", addr, err)
		}
		conn.Connect()
		if got := <-dialed; got != addr {
			t.Errorf("dialed %q, want %q", got, addr)
		}
		_ = conn.Close()
	}
}
