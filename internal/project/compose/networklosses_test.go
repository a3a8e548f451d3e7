package compose

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/state"
)

func TestWarningsOfOverlayLosses(t *testing.T) {
	t.Parallel()
	const plainBridge = "'docker network create app_default-local' on the project's machine, " +
		"and declare it as 'networks: {default: {name: app_default-local, external: true}}'"
	trusting := func(ranges string) string {
		return "services: {web: {image: web, environment: {TRUSTED: '" + ranges + "'}}}"
	}
	afterDown := fakeNetworks{builtIn: []*skep.LocalNetwork{{Name: state.DefaultBridge, FreeSubnets: []string{"172.19.0.0/16", "172.21.0.0/16"}}}}
	beforeDown := afterDown
	beforeDown.onNode = &skep.LocalNetwork{Name: "app_default", Subnets: []string{"172.20.0.0/16"}}
	for name, c := range map[string]struct {
		file  string
		swarm fakeNetworks
		want  string // a part of the only such warning, if there is one
	}{
		"wide range":                {trusting("172.16.0.0/12"), beforeDown, plainBridge},
		"wide range, after down":    {trusting("127.0.0.1/8,172.16.0.0/12"), afterDown, plainBridge},
		"exact range":               {trusting("172.20.0.0/16"), beforeDown, "'swarmctl stack rm app', then run 'docker network create --subnet 172.20.0.0/16 "},
		"exact range, after down":   {trusting("172.21.0.0/16"), afterDown, "deploy, run 'docker network create --subnet 172.21.0.0/16 "},
		"range of another bridge":   {trusting("172.18.0.0/16"), afterDown, ""},
		"range of a future bridge":  {trusting("172.21.0.0/16"), beforeDown, ""},
		"range of the LAN":          {trusting("192.168.0.0/16"), afterDown, ""},
		"all private ranges":        {trusting("10.0.0.0/8 172.16.0.0/12"), beforeDown, ""},
		"every address":             {trusting("0.0.0.0/0"), beforeDown, ""},
		"deployed":                  {trusting("172.16.0.0/12"), fakeNetworks{overlays: []string{"app_default"}}, ""},
		"deploy user":               {trusting("172.16.0.0/12"), fakeNetworks{lacking: "an admin"}, "add the range of the overlays, 10.0.0.0/8"},
		"declared subnet":           {trusting("172.16.0.0/12") + "\nnetworks: {default: {ipam: {config: [{subnet: 172.20.0.0/24}]}}}", beforeDown, ""},
		"mounted file":              {"services: {web: {image: web, volumes: ['./real-ip.conf:/etc/real-ip.conf:ro']}}", afterDown, "real-ip.conf contains"},
		"command":                   {"services: {web: {image: web, command: --trust=172.16.0.0/12, network_mode: bridge}}", afterDown, "replace network_mode with"},
		"IPv6":                      {"services: {web: {image: web}}\nnetworks: {default: {enable_ipv6: true}}", afterDown, "create --ipv6 --subnet fd"},
		"IPv6 with a subnet":        {"services: {web: {image: web}}\nnetworks: {default: {enable_ipv6: true, ipam: {config: [{subnet: 'fd00:1::/64'}]}}}", afterDown, "--ipv6 --subnet fd00:1::/64 app"},
		"IPv6 on an unused network": {"services: {web: {image: web}}\nnetworks: {other: {enable_ipv6: true}}", afterDown, ""},
	} {
		dir := t.TempDir()
		write(t, dir, "real-ip.conf", "# set_real_ip_from 10.0.0.0/8;\nset_real_ip_from 172.16.0.0/12;\n")
		stack, err := Load(t.Context(), Options{Name: "app", Compose: true, Files: []string{write(t, dir, "compose.yaml", c.file)}, Networks: c.swarm})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got []string
		for _, w := range stack.Warnings {
			if strings.Contains(w.Message, "overlay") {
				got = append(got, w.Message)
			}
		}
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
