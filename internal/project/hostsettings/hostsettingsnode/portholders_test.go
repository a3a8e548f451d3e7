package hostsettingsnode

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/prometheus/procfs"

	"skep/internal/state"
	"skep/internal/testing/testhost"
	"skep/model"
)

func TestPortHolders(t *testing.T) {
	t.Parallel()
	const swarmd = 7
	publishing := func(port uint16) []container.PortSummary {
		return []container.PortSummary{{IP: netip.IPv4Unspecified(), PublicPort: port, PrivatePort: 80, Type: "tcp"}, {PrivatePort: 1, Type: "tcp"}}
	}
	task := map[string]string{taskIDLabel: "t", model.StackLabel: "dns"}
	running := []container.Summary{
		{ID: "c1", Names: []string{"/shop-web-1"}, Labels: map[string]string{state.ComposeProjectLabel: "shop"}, Ports: publishing(1)},
		{ID: "c2", Names: []string{"/dns_web.1.t"}, Labels: task, Ports: publishing(2)},
		{ID: "c3", Names: []string{"/dns_host.1.t"}, Labels: task},
		{ID: "c4", Names: []string{"/unasked"}, Ports: publishing(99)},
	}
	listening := func(address string, port uint32, owner process) socket {
		return socket{socketAddress: socketAddress{netip.MustParseAddr(address), port, "tcp"}, owner: owner}
	}
	sockets := []socket{
		listening("0.0.0.0", 1, process{pid: 2, name: "docker-proxy"}),
		listening("0.0.0.0", 2, process{}),
		listening("::", 3, process{pid: 3, name: "dnsmasq", cgroups: []string{"/system.slice/docker-c3.scope"}}),
		listening("::", 4, process{pid: 4, name: "dockerd"}),
		listening("127.0.0.1", 5, process{pid: swarmd, name: "swarmd"}),
		listening("::", 6, process{pid: swarmd, name: "swarmd"}),
		listening("127.0.0.53", 7, process{pid: 5, name: "systemd-resolve", cgroups: []string{"/system.slice"}}),
		listening("0.0.0.0", 8, process{}),
	}
	ports := map[uint32]bool{1: true, 2: true, 3: true, 4: true, 5: true, 6: true, 7: true, 8: true}
	var got []string
	for _, h := range portHolders(running, sockets, ports, swarmd) {
		got = append(got, fmt.Sprintf("%s %d/%s %s,%s,%s", h.Address, h.Port, h.Protocol, h.Container, h.ComposeProject, h.Program))
	}
	want := []string{
		"0.0.0.0 1/tcp shop-web-1,shop,", ":: 3/tcp dns_host.1.t,dns,", ":: 6/tcp ,,swarmd", "127.0.0.53 7/tcp ,,systemd-resolve", "0.0.0.0 8/tcp ,,",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBoundSocketsLeaveOutClients(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		testhost.Lacks(t, "/proc")
	}
	server, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	client, err := (&net.Dialer{}).DialContext(t.Context(), "udp4", server.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	portOf := func(a net.Addr) uint32 { return uint32(netip.MustParseAddrPort(a.String()).Port()) }
	sockets, err := boundSockets(proc, map[uint32]bool{portOf(server.LocalAddr()): true, portOf(client.LocalAddr()): true})
	own := slices.DeleteFunc(sockets, func(s socket) bool { return s.owner.pid != os.Getpid() || s.protocol != "udp" })
	want := socketAddress{netip.MustParseAddr("127.0.0.1"), portOf(server.LocalAddr()), "udp"}
	if err != nil || len(own) != 1 || own[0].socketAddress != want || own[0].owner.name == "" {
		t.Errorf("got %v, %v, want only %v", own, err, want)
	}
}
