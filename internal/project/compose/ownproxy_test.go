package compose

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state"
)

func TestSiteBehindOwnProxy(t *testing.T) {
	t.Parallel()
	const external, declared = "{name: net, external: true}", "{name: net}"
	noProxy := fakeNetworks{onNode: bridgeOf("edge")}
	withProxy := fakeNetworks{onNode: bridgeOf("edge"), overlays: []string{"proxy"}}
	deployed := func(declaresSite bool, overlay string, bridges ...string) *api.ServiceSpec {
		container, settings := &api.ContainerSpec{}, state.HostSettings{}
		for _, name := range bridges {
			settings.Networks = append(settings.Networks, state.LocalNetwork{Name: name})
		}
		state.SetHostSettings(container, settings)
		labels := map[string]string{state.ComposeLabel: "true"}
		if declaresSite {
			labels[serviceLabels+site.RouteName("app_web")+portOption] = "80"
		}
		return &api.ServiceSpec{Annotations: &api.Annotations{Name: "app_web", Labels: labels}, Task: &api.TaskSpec{
			Runtime: &api.TaskSpec_Container{Container: container}, Networks: []*api.NetworkAttachmentConfig{{Target: "id-of-" + overlay}},
		}}
	}
	for name, c := range map[string]struct {
		network, joins string
		swarm          fakeNetworks
		deployed       *api.ServiceSpec
		wantsProxy     bool
	}{
		"an external bridge":        {network: external, swarm: noProxy},
		"a bridge that it shares":   {network: declared, swarm: noProxy},
		"an overlay":                {network: declared, wantsProxy: true},
		"a macvlan of its own":      {network: "{name: net, driver: macvlan}", wantsProxy: true},
		"the swarm has a proxy":     {network: external, swarm: withProxy, wantsProxy: true},
		"the line is new":           {network: external, swarm: withProxy, deployed: deployed(false, "app_default", "net"), wantsProxy: true},
		"the proxy came later":      {network: external, swarm: withProxy, deployed: deployed(true, "app_default", "net")},
		"the files name the proxy":  {network: external, joins: ", proxy", swarm: withProxy, deployed: deployed(true, "app_default", "net"), wantsProxy: true},
		"deployed behind the proxy": {network: external, swarm: withProxy, deployed: deployed(true, "proxy", "net"), wantsProxy: true},
		"deployed on its bridge":    {network: external, swarm: noProxy, deployed: deployed(true, "app_default", "net", "proxy"), wantsProxy: true},
		"the other projects are down": {
			network: declared, swarm: fakeNetworks{onNode: &skep.LocalNetwork{Name: "net"}}, deployed: deployed(true, "app_default", "net"),
		},
	} {
		file := "services:\n  web: {image: web, x-skep: {site: a.test, port: 80}, networks: [net" + c.joins + "]}\nnetworks:\n  net: " + c.network
		if c.joins != "" {
			file += "\n  proxy: {external: true}"
		}
		o := Options{Name: "app", Compose: true, Networks: c.swarm, Files: []string{write(t, t.TempDir(), "compose.yaml", file)}}
		if c.deployed != nil {
			o.Swarm = func(string) Swarm { return Swarm{Services: map[string]*api.ServiceSpec{"app_web": c.deployed}} }
		}
		stack, err := Load(t.Context(), o)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		spec := stack.Services[0].Spec
		networks := state.LocalNetworkNames(spec.Task)
		for _, a := range spec.Task.Networks {
			networks = append(networks, a.Target)
		}
		if slices.Contains(networks, site.ProxyNetwork) != c.wantsProxy || !site.Declared(spec) {
			t.Errorf("%s: got the networks %v and the labels %v", name, networks, spec.Annotations.Labels)
		}
	}
}
