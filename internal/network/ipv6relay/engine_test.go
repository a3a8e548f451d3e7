package ipv6relay

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/internal/state"
)

func TestWhichPortsAreOpenToIPv6(t *testing.T) {
	t.Parallel()
	running := container.State{Running: true, Status: container.StateRunning}
	created := container.State{Status: container.StateCreated}
	ofDefault, ofOther := []port{portAt(tcp, "[::]:8080", 80, true)}, []port{portAt(tcp, "[::]:8080", 80, false)}
	onlyForIPv4 := []port{{entrance: ofDefault[0].entrance, target: 80, isDefault: true, isIPv4Only: true}}
	for name, c := range map[string]struct {
		state                      container.State
		hostIP, hostPort, defaults string
		want                       []port
	}{
		"a default port":              {running, "::", "8080", "all", ofDefault},
		"a listed default port":       {running, "::", "8080", "53:53/udp,8080:80/tcp", ofDefault},
		"a port that the engine drew": {running, "::", "8080", "0:80/tcp", ofDefault},
		"another port is listed":      {running, "::", "8080", "18080:80/tcp", ofOther},
		"the files say 0.0.0.0":       {running, "::", "8080", "0.0.0.0:8080:80/tcp", onlyForIPv4},
		"the files name an address":   {running, "2001:db8::2", "8080", "all", []port{portAt(tcp, "[2001:db8::2]:8080", 80, false)}},
		"IPv4":                        {running, "0.0.0.0", "8080", "all", nil},
		"loopback":                    {running, "::1", "8080", "all", nil},
		"about to start":              {created, "", "8080", "all", ofDefault},
		"not drawn yet":               {created, "", "", "all", nil},
		"failed to start":             {container.State{Status: container.StateCreated, Error: "address in use"}, "", "8080", "all", nil},
		"exited":                      {container.State{Status: container.StateExited}, "", "8080", "all", nil},
	} {
		hostIP, _ := netip.ParseAddr(c.hostIP) // zero if the binding names none
		bindings := network.PortMap{network.MustParsePort("80/tcp"): {{HostIP: hostIP, HostPort: c.hostPort}}}
		inspected := container.InspectResponse{
			State:           &c.state,
			Config:          &container.Config{Labels: map[string]string{state.DefaultPortsLabel: c.defaults}},
			HostConfig:      &container.HostConfig{},
			NetworkSettings: &container.NetworkSettings{},
		}
		if c.state.Running {
			inspected.NetworkSettings.Ports = bindings
		} else {
			inspected.HostConfig.PortBindings = bindings
		}
		if got := portsOf(inspected); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	if got := portsOf(container.InspectResponse{}); len(got) > 0 {
		t.Errorf("a removed container has the ports %+v", got)
	}
}
