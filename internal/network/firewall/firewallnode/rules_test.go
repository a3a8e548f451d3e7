package firewallnode

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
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

func TestEngineIsAskedAgainBeforeAFaultIsReported(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	var reader RuleReader
	setRules := func(rules string) {
		reader.allTables = lastListing{} // the kernel does not count the changes to these rules
		if err := os.WriteFile(filepath.Join(dir, "iptables-save"), []byte("#!/bin/sh\necho '"+rules+"'\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var requests atomic.Int32
	var masquerades atomic.Bool
	fake := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/info") {
			requests.Add(1)
		}
		fmt.Fprintf(w, `{"Options": {"com.docker.network.bridge.name": "lo", "com.docker.network.bridge.enable_ip_masquerade": "%t"}}`,
			masquerades.Load())
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	reader.Engine = engine
	expect := func(when string, missing, asks bool) {
		t.Helper()
		faults, err := reader.InspectRules(t.Context())
		if asked := requests.Swap(0) > 0; err != nil || faults.Missing != missing || asked != asks {
			t.Errorf("%s: missing %t, asked %t, error %v; want missing %t, asked %t", when, faults.Missing, asked, err, missing, asks)
		}
	}
	const intact = "-A POSTROUTING -s 172.17.0.0/16 ! -o lo -j MASQUERADE"

	masquerades.Store(true)
	setRules(intact)
	expect("at first", false, true)
	expect("at rest", false, false)
	setRules("")
	expect("after a flush", true, true)
	setRules(intact)
	expect("after the repair", false, true)

	masquerades.Store(false)
	setRules("")
	expect("after a restart without rules", false, true)
	masquerades.Store(true)
	reader.intact.readAt = reader.intact.readAt.Add(-maxSettingsAge)
	expect("a while after a restart with rules, and a flush", true, true)
}
