package firewallnode

import (
	"slices"
	"testing"
)

func TestReadingNATRules(t *testing.T) {
	t.Parallel()
	const afterFlush = `-P POSTROUTING ACCEPT
-N DOCKER-INGRESS
-A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 81 -j DNAT --to-destination 172.17.0.2:80
-A DOCKER-INGRESS -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.18.0.2:8080
-A DOCKER-INGRESS -p udp -m udp --dport 53 -j DNAT --to-destination 172.18.0.2:53
-A DOCKER-INGRESS -p tcp -m tcp --dport 443 -j DNAT --to-destination 172.18.0.2:443
-A DOCKER-INGRESS -j RETURN
`
	if got := meshPorts(afterFlush); !slices.Equal(got, []uint16{443, 8080}) {
		t.Errorf("got the mesh ports %v", got)
	}
	if hasSourceNAT(afterFlush, "docker0") {
		t.Error("rules that came after a flush count as the default bridge's")
	}
	if !hasSourceNAT(afterFlush+"-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE\n", "docker0") {
		t.Error("the default bridge's rule was not found")
	}
}

func TestFlushOfTheFilterTable(t *testing.T) {
	t.Parallel()
	const drop = "*filter\n:FORWARD DROP [0:0]\n"
	for rules, want := range map[string]bool{
		drop:                                 true,
		drop + "-A FORWARD -j DOCKER-USER\n": true,
		drop + "-A FORWARD -o docker0 -j DOCKER\n": false,
		drop + "-A FORWARD -j DOCKER-FORWARD\n":    false,
		"*filter\n:FORWARD ACCEPT [0:0]\n":         false,
	} {
		if got := dropsForwarded(rules); got != want {
			t.Errorf("%q: got %v", rules, got)
		}
	}
}
