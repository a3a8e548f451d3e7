package compose

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func defaultBridgeOn(nodeID string, projects ...string) *skep.LocalNetwork {
	n := bridgeOf(projects...)
	n.Name, n.NodeId = state.DefaultBridge, nodeID
	return n
}

func withHostTraefik(traefik *skep.HostTraefik, overlays ...string) fakeNetworks {
	return fakeNetworks{overlays: overlays, builtIn: []*skep.LocalNetwork{{Name: state.HostNetwork, Traefiks: []*skep.HostTraefik{traefik}}}}
}

func specOn(networks ...state.LocalNetwork) *api.ServiceSpec {
	container := &api.ContainerSpec{}
	state.SetHostSettings(container, state.HostSettings{Networks: networks})
	return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}}
}

func TestNetworksThatSomethingOutsideUses(t *testing.T) {
	t.Parallel()
	const (
		bridged = "services: {web: {image: web, network_mode: bridge}}"
		site    = "services: {web: {image: web, labels: [traefik.enable=true]}}"
		two     = "networks: {front: {}, back: {}, proxy: {external: true}}\nservices: {web: {image: web, "
	)
	bridges := func(found ...*skep.LocalNetwork) fakeNetworks { return fakeNetworks{builtIn: found} }
	shared, traefik := bridges(defaultBridgeOn("here", "")), withHostTraefik(&skep.HostTraefik{})
	for name, c := range map[string]struct {
		file     string
		swarm    fakeNetworks
		deployed *api.ServiceSpec
		// want names the local networks of the first service, and then its overlays.
		want string
	}{
		"shared default bridge":       {file: bridged, swarm: shared, want: "bridge /"},
		"own default bridge":          {file: bridged, swarm: bridges(defaultBridgeOn("here", "app")), want: "/ app_default-bridge"},
		"used on another machine":     {file: bridged, swarm: bridges(defaultBridgeOn("here"), defaultBridgeOn("there", "")), want: "/ app_default-bridge"},
		"no engine on this machine":   {file: bridged, swarm: bridges(defaultBridgeOn("there", "")), want: "bridge /"},
		"deployed on the overlay":     {file: bridged, swarm: shared, deployed: specOn(), want: "/ app_default-bridge"},
		"deployed, and alone by now":  {file: bridged, deployed: specOn(state.LocalNetwork{Name: "bridge"}), want: "bridge /"},
		"deploy user":                 {file: bridged, swarm: fakeNetworks{lacking: "an admin"}, want: "/ app_default-bridge"},
		"link":                        {file: "services: {a: {image: a, network_mode: bridge}, b: {image: b, network_mode: bridge, links: [a]}}", swarm: shared, want: "bridge / app_default-bridge"},
		"site":                        {file: site, swarm: traefik, want: "app_default /"},
		"site on the default bridge":  {file: "services: {web: {image: web, network_mode: bridge, labels: [traefik.enable=true]}}", swarm: traefik, want: "bridge /"},
		"site without a network":      {file: "services: {web: {image: web, network_mode: none, labels: [traefik.enable=true]}}", swarm: traefik, want: "/ app_web-isolated"},
		"site behind a VPN":           {file: "services: {vpn: {image: vpn}, web: {image: web, network_mode: 'service:vpn', labels: [traefik.enable=true]}}", swarm: traefik, want: "app_default /"},
		"no Traefik":                  {file: site, want: "/ app_default"},
		"the project's own Traefik":   {file: site, swarm: withHostTraefik(&skep.HostTraefik{Project: "app"}), want: "/ app_default"},
		"host Traefik in the files":   {file: "services: {app: {image: app, labels: [traefik.enable=true]}, proxy: {image: traefik, network_mode: host}}", want: "app_default /"},
		"only another is deployed":    {file: two + "networks: [back]}, app: {image: app, networks: [front], labels: [traefik.enable=true]}}", swarm: traefik, deployed: specOn(), want: "app_front /"},
		"another node is silent":      {file: site, swarm: bridges(&skep.LocalNetwork{Name: "host", NodeId: "here"}, silent("host", "there")), want: "/ app_default"},
		"Traefik in the files":        {file: "services: {app: {image: app, labels: [traefik.enable=true]}, proxy: {image: traefik}}", swarm: traefik, want: "/ app_default"},
		"disabled site":               {file: "services: {web: {image: web, labels: [traefik.enable=false]}}", swarm: traefik, want: "/ app_default"},
		"deployed site":               {file: site, swarm: traefik, deployed: specOn(), want: "/ app_default"},
		"driver: overlay":             {file: site + "\nnetworks: {default: {driver: overlay}}", swarm: traefik, want: "/ app_default"},
		"x-skep":                      {file: "services: {web: {image: web, labels: [traefik.enable=true], x-skep: {site: a.example, port: 80}}}", swarm: traefik, want: "/ app_default proxy"},
		"on the swarm's proxy":        {file: two + "networks: [back, proxy], labels: [traefik.enable=true]}}", swarm: withHostTraefik(&skep.HostTraefik{}, "proxy"), want: "/ app_back proxy"},
		"network chosen by a label":   {file: two + "networks: [front, back], labels: [traefik.enable=true, traefik.docker.network=app_front]}}", swarm: traefik, want: "app_front / app_back"},
		"network chosen by an option": {file: two + "networks: [front, back], labels: [traefik.enable=true]}}", swarm: withHostTraefik(&skep.HostTraefik{Network: "app_front"}), want: "app_front / app_back"},
		"network chosen by chance":    {file: two + "networks: [front, back], labels: [traefik.enable=true]}}", swarm: traefik, want: "app_back app_front /"},
	} {
		swarm := Swarm{Node: "here"}
		if c.deployed != nil {
			swarm.Services = map[string]*api.ServiceSpec{"app_web": c.deployed}
		}
		stack, err := Load(t.Context(), Options{
			Name: "app", Compose: true, Files: []string{write(t, t.TempDir(), "compose.yaml", c.file)},
			Networks: c.swarm, Swarm: func(string) Swarm { return swarm },
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		task := stack.Services[0].Spec.Task
		got := append(state.LocalNetworkNames(task), "/")
		for _, a := range task.Networks {
			got = append(got, a.Target)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %s, want %s", name, strings.Join(got, " "), c.want)
		}
		if n, _ := state.LocalNetworkOf(task, state.DefaultBridge); len(n.Aliases) > 0 || n.ReplicaPrefix != "" {
			t.Errorf("%s: got names on the default bridge, which Docker refuses: %+v", name, n)
		}
	}
}

func silent(network, node string) *skep.LocalNetwork {
	return &skep.LocalNetwork{Name: network, NodeId: node, NodeName: node, MembersUnknown: true}
}

func TestSilentNodeIsNotTakenForOneWithoutAProxy(t *testing.T) {
	t.Parallel()
	swarm := fakeNetworks{builtIn: []*skep.LocalNetwork{silent(state.HostNetwork, "m1"), silent(state.DefaultBridge, "m1")}}
	for settings, refused := range map[string]bool{"network_mode: bridge": true, "labels: [traefik.enable=true]": true, "restart: always": false} {
		file := write(t, t.TempDir(), "compose.yaml", "services: {web: {image: web, "+settings+"}}")
		_, err := Load(t.Context(), Options{Name: "app", Compose: true, Files: []string{file}, Networks: swarm})
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "node m1 does not answer") {
			t.Errorf("%s: got %v", settings, err)
		}
	}
}
