package netchecknode

import (
	"slices"
	"testing"
)

func TestForwardedPortNeedsNoListener(t *testing.T) {
	t.Parallel()
	const rules = `-N DOCKER
-A DOCKER -i docker_gwbridge -j RETURN
-A DOCKER ! -i docker_gwbridge -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.18.0.2:8080
-A DOCKER -p udp -m udp --dport 53 -j DNAT --to-destination 172.18.0.2:53
		iifname != "docker_gwbridge" tcp dport 443 counter packets 0 bytes 0 dnat to 172.18.0.2:443 comment "DNAT"
`
	got := withoutRule([]string{"80/tcp", "8080/tcp", "8080/udp", "53/udp", "443/tcp"}, rules)
	if want := []string{"80/tcp", "8080/udp"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
