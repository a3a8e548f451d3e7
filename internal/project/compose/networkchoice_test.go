package compose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

type fakeNetworks struct {
	overlays []string
	onNode   *skep.LocalNetwork
	// builtIn holds what the nodes say about their networks bridge and host.
	builtIn []*skep.LocalNetwork
	lacking string
}

func (fakeNetworks) OverlayPool() netip.Prefix { return noNetworks{}.OverlayPool() }

func (f fakeNetworks) InSwarm(name string) bool { return slices.Contains(f.overlays, name) }

func (f fakeNetworks) IDOf(name string) string {
	if !f.InSwarm(name) {
		return ""
	}
	return "id-of-" + name
}

func (f fakeNetworks) Local(name string) ([]*skep.LocalNetwork, string) {
	all := append([]*skep.LocalNetwork{f.onNode}, f.builtIn...)
	return slices.DeleteFunc(all, func(n *skep.LocalNetwork) bool { return n.GetName() != name }), f.lacking
}

func bridgeOf(projects ...string) *skep.LocalNetwork {
	n := &skep.LocalNetwork{Name: "net", Subnets: []string{"10.1.0.0/24"}}
	for _, project := range projects {
		n.Members = append(n.Members, &skep.LocalNetworkMember{Project: project})
	}
	return n
}

func TestNetworkChoice(t *testing.T) {
	t.Parallel()
	const (
		declared, external = "{name: net}", "{name: net, external: true}"
		plain              = "networks: [net]"
		static             = "networks: {net: {ipv4_address: 10.1.0.2}}"
		needed             = static + ", dns: 10.1.0.2"
		vpn                = static + ", cap_add: [NET_ADMIN]"
		overlay, local     = "overlay", "local"
	)
	inSwarm, restricted := fakeNetworks{overlays: []string{"net"}}, fakeNetworks{lacking: "an admin"}
	for name, c := range map[string]struct {
		network, service string
		swarm            fakeNetworks
		deployed, ignore bool
		want             string // or a part of the error
	}{
		"plain":                     {network: declared, service: plain, want: overlay},
		"in the swarm":              {network: external, service: plain, swarm: fakeNetworks{overlays: inSwarm.overlays, onNode: bridgeOf("edge")}, want: overlay},
		"needed in the swarm":       {network: declared, service: needed, swarm: inSwarm, want: "'swarmctl stack rm app'"},
		"VPN in the swarm":          {network: declared, service: vpn, swarm: inSwarm, want: overlay},
		"external bridge":           {network: external, service: plain, swarm: fakeNetworks{onNode: bridgeOf()}, want: local},
		"external bridge, ignoring": {network: external, service: static, swarm: fakeNetworks{onNode: bridgeOf()}, ignore: true, want: local},
		"address outside of it":     {network: external, service: "networks: {net: {ipv4_address: 10.2.0.2}}", swarm: fakeNetworks{onNode: bridgeOf()}, want: "exists with the subnet 10.1.0.0/24"},
		"shared bridge":             {network: declared, service: plain, swarm: fakeNetworks{onNode: bridgeOf("app", "shop")}, want: local},
		"shared with docker run":    {network: declared, service: plain, swarm: fakeNetworks{onNode: bridgeOf("")}, want: local},
		"own bridge":                {network: declared, service: plain, swarm: fakeNetworks{onNode: bridgeOf("app")}, want: overlay},
		"older node":                {network: declared, service: plain, swarm: fakeNetworks{onNode: &skep.LocalNetwork{Name: "net", MembersUnknown: true}}, want: "too old for local networks"},
		"address that only pins":    {network: declared, service: static, want: overlay},
		"needed address":            {network: declared, service: needed, want: local},
		"needed address, ignoring":  {network: declared, service: needed, ignore: true, want: overlay},
		"needed by a deploy user":   {network: declared, service: needed, swarm: restricted, want: "a local network needs an admin"},
		"VPN":                       {network: declared, service: vpn, want: local},
		"VPN of a deploy user":      {network: declared, service: vpn, swarm: restricted, want: overlay},
		"macvlan":                   {network: "{name: net, driver: macvlan}", service: plain, want: local},
		"deployed, and pruned":      {network: declared, service: static, deployed: true, ignore: true, want: local},
		"deployed, and a namesake":  {network: external, service: plain, deployed: true, swarm: fakeNetworks{overlays: inSwarm.overlays, onNode: bridgeOf()}, want: local},
		"deployed, and replaced":    {network: external, service: plain, deployed: true, swarm: inSwarm, want: overlay},
		"swarm provider":            {network: external, service: plain + ", command: --providers.swarm", swarm: fakeNetworks{onNode: bridgeOf()}, want: "cannot route on the local network net"},
	} {
		file := "services:\n  web: {image: web, " + c.service + "}\nnetworks:\n  net: " + c.network
		o := Options{Name: "app", Compose: true, IgnoreUnsupported: c.ignore, Networks: c.swarm, Files: []string{write(t, t.TempDir(), "compose.yaml", file)}}
		if c.deployed {
			container := &api.ContainerSpec{}
			state.SetHostSettings(container, state.HostSettings{Networks: []state.LocalNetwork{{Name: "net"}}})
			spec := &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}}
			o.Swarm = func(string) Swarm { return Swarm{Services: map[string]*api.ServiceSpec{"app_web": spec}} }
		}
		stack, err := Load(t.Context(), o)
		if err != nil {
			if c.want == overlay || c.want == local || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %s", name, err, c.want)
			}
			continue
		}
		task, got := stack.Services[0].Spec.Task, overlay
		if len(state.LocalNetworksOf(task)) == 1 && len(task.Networks)+len(stack.Networks) == 0 {
			got = local
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestPortsGetABridgeOnlyWithAnExternalMacvlan(t *testing.T) {
	t.Parallel()
	const file = "services: {web: {image: web, ports: ['80:80'], networks: [default, net]}}\nnetworks: {net: {external: true}}"
	for driver, want := range map[string][]string{"macvlan": {"app_default", "net"}, "bridge": {"net"}} {
		stack, err := Load(t.Context(), Options{
			Name: "app", Compose: true, Files: []string{write(t, t.TempDir(), "compose.yaml", file)},
			Networks: fakeNetworks{onNode: &skep.LocalNetwork{Name: "net", Driver: driver}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := state.LocalNetworkNames(stack.Services[0].Spec.Task); !slices.Equal(got, want) {
			t.Errorf("%s: got the local networks %v, want %v", driver, got, want)
		}
	}
}
