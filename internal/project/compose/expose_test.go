package compose

import (
	"slices"
	"testing"
)

func TestUnpublishedTargets(t *testing.T) {
	t.Parallel()
	const ports = `expose: [81/tcp], ports: ["127.0.0.1:3001:3000", "[::1]:3001:3000", "127.0.0.1:53:53/udp", "127.0.0.1:81:81",
  "8080:80", "127.0.0.1:8081:80", "192.0.2.1:82:82"]`
	for driver, want := range map[string][]string{"macvlan": {"3000", "53/udp"}, "overlay": nil} {
		file := "services: {web: {image: a, networks: [lan], " + ports + "}}\nnetworks: {lan: {driver: " + driver + "}}"
		if got := loadShop(t, t.TempDir(), file, true, Swarm{}).Services[0].UnpublishedTargets; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", driver, got, want)
		}
	}
}
