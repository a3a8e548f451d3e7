package netchecknode

import (
	"fmt"
	"net"
	"slices"
	"testing"
)

func TestClosedPorts(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	connected := fmt.Sprint(conn.LocalAddr().(*net.TCPAddr).Port, "/tcp")
	closed, err := closedPorts([]string{
		fmt.Sprint(listener.Addr().(*net.TCPAddr).Port, "/tcp"), connected,
		fmt.Sprint(packets.LocalAddr().(*net.UDPAddr).Port, "/udp"),
	})
	if err != nil || !slices.Equal(closed, []string{connected}) {
		t.Errorf("closed ports = %v, %v; want only the client's, %s", closed, err, connected)
	}
}
