package sockettable

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestQueryFindsListenersButNoConnections(t *testing.T) {
	t.Parallel()
	var listeners, clients []netip.AddrPort
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		listener, err := net.Listen("tcp", address)
		isIPv6Off := errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EAFNOSUPPORT)
		if isIPv6Off {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = listener.Close() })
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		listeners = append(listeners, netip.MustParseAddrPort(listener.Addr().String()))
		clients = append(clients, netip.MustParseAddrPort(client.LocalAddr().String()))
	}

	var found []netip.AddrPort
	err := QueryTCPListeners(func(address netip.AddrPort) error {
		found = append(found, address)
		return nil
	})
	lacksModule := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EPROTONOSUPPORT)
	if lacksModule {
		return // the caller then reads /proc
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range listeners {
		if !slices.Contains(found, listeners[i]) || slices.Contains(found, clients[i]) {
			t.Errorf("got %v, want %v without %v", found, listeners[i], clients[i])
		}
	}
}
