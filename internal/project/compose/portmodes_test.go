package compose

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"skep/internal/state"
)

func TestPortsWithoutMode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const other = "services: {other: {image: a, ports: ['1:1', {target: 2, published: 2, mode: ingress}]}}"
	if err := os.WriteFile(filepath.Join(dir, "other.yml"), []byte(other), 0o600); err != nil {
		t.Fatal(err)
	}
	const file = `
include: [other.yml]
services:
  web:
    extends: {file: other.yml, service: other}
    ports: ["3:3/udp", 4, {target: 5, published: 5}, {target: 6, published: 6, mode: host}, {target: 7, mode: "${UNSET_MODE:-ingress}"}]
`
	want := map[string][]string{"shop_other": {"1:1/tcp"}, "shop_web": {"0:4/tcp", "1:1/tcp", "3:3/udp", "5:5/tcp"}}
	for _, s := range loadShop(t, dir, file, true, Swarm{}).Services {
		name := s.Spec.Annotations.Name
		if got := slices.Sorted(slices.Values(s.PortModes.GetUnset())); !slices.Equal(got, want[name]) {
			t.Errorf("%s: got %q, want %q", name, got, want[name])
		}
	}
}

func TestPortsOnlyForIPv4(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, ports: ["0.0.0.0:1:1", "0.0.0.0:2:2", "[::]:2:2", "3:3", "4", "5-9:5"]}}`
	got := loadShop(t, t.TempDir(), file, true, Swarm{}).Services[0].PortModes.GetIpv4Only()
	if !slices.Equal(got, []string{"1:1/tcp"}) {
		t.Errorf("got %q", got)
	}
}

func TestPortsOnlyForIPv6(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, ports: ["[::]:1:1", "0.0.0.0:2:2", "[::]:2:2"]}}`
	spec := loadShop(t, t.TempDir(), file, true, Swarm{}).Services[0].Spec
	if got := spec.Endpoint.Ports; len(got) != 1 || got[0].PublishedPort != 2 {
		t.Errorf("the ports on all addresses are %v", got)
	}
	want := []state.HostPort{{Address: "::", Published: "1", Target: 1, Protocol: "tcp"}}
	if got := state.HostSettingsOf(spec.Task).Ports; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
