package testhost

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestReservedPortRefusesConnectionsBetweenListeners(t *testing.T) {
	t.Parallel()
	addr := Addr(t)
	for range 2 {
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial without a listener: got %v, want a refusal", err)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		l.Close()
	}
}

// Linux picks from about 7,000 ports, so an unreserved one of these 200 would come up.
func TestReservedPortIsNotPickedAgain(t *testing.T) {
	t.Parallel()
	reserved := map[int]bool{}
	for range 200 {
		reserved[Port(t)] = true
	}
	for range 1000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if l.Close(); reserved[l.Addr().(*net.TCPAddr).Port] {
			t.Fatalf("another listener got %s", l.Addr())
		}
	}
}
