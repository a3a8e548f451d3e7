package hostsettingsnode

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

func TestCreateBody(t *testing.T) {
	t.Parallel()
	placeholder := client.ContainerInspectResult{Raw: []byte(`{"Id": "0123456789abcdef",
		"Config": {"Hostname": "0123456789ab", "Labels": {"skep.host-settings": "{\"privileged\":true}"}, "Future": 9007199254740993},
		"HostConfig": {"MaskedPaths": ["/proc/kcore"], "Sysctls": {"skep.needs-host-settings": "1", "net.core.somaxconn": "9"}}}`)}
	if err := json.Unmarshal(placeholder.Raw, &placeholder.Container); err != nil {
		t.Fatal(err)
	}
	card := state.Device{Source: "example.com/card=0", Target: "example.com/card=0", Permissions: "rwm"}
	body, err := createBody(placeholder, &skep.ContainerExchange{Settings: state.HostSettings{Devices: []state.Device{card}}.String()}, nil, "1.44")
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`"Future":9007199254740993`: true, `"Sysctls":{"net.core.somaxconn":"9"}`: true, `"Privileged":false`: true,
		`"Driver":"cdi","Count":0,"DeviceIDs":["example.com/card=0"]`: true, "Hostname": false, "MaskedPaths": false,
		`"Entrypoint":[""]`: true, state.WatchtowerEnableLabel: false,
	} {
		if strings.Contains(string(body), text) != want {
			t.Errorf("contains %s: want %t in %s", text, want, body)
		}
	}
	for _, settings := range []string{`{"of_a_later_release":true}`, `{"network_of":"vpn"}`} {
		if _, err := createBody(placeholder, &skep.ContainerExchange{Settings: settings}, nil, "1.44"); err == nil {
			t.Errorf("got a container without %s", settings)
		}
	}
}

func TestContainerOnALocalNetworkKeepsWatchtowerOff(t *testing.T) {
	t.Parallel()
	placeholder := client.ContainerInspectResult{Raw: []byte(`{"HostConfig": {},
		"Config": {"Labels": {"com.docker.compose.service": "web", "com.centurylinklabs.watchtower.enable": "true"}}}`)}
	if err := json.Unmarshal(placeholder.Raw, &placeholder.Container); err != nil {
		t.Fatal(err)
	}
	settings := state.HostSettings{Networks: []state.LocalNetwork{{Name: "proxy"}}}
	body, err := createBody(placeholder, &skep.ContainerExchange{Settings: settings.String()}, nil, "1.44")
	if want := `"com.centurylinklabs.watchtower.enable":"false"`; err != nil || !strings.Contains(string(body), want) {
		t.Errorf("got %s and %v, want %s", body, err, want)
	}
}

func TestNeedsOfTheEngine(t *testing.T) {
	t.Parallel()
	engine := system.Info{
		Runtimes:          map[string]system.RuntimeWithStatus{"runsc": {}},
		DiscoveredDevices: []system.DeviceInfo{{ID: "amd.com/gpu=0"}},
	}
	networks := []network.Summary{
		{Name: "proxy", Driver: "bridge", Scope: "local"},
		{Name: "shared", Driver: "overlay", Scope: "swarm"},
	}
	apiVersion := func() string { return "1.55" }
	for need, want := range map[state.Need]bool{
		state.NeedLimits: true, state.NeedDeviceUpdate: true, state.NeedUmask: false, state.NeedBlockDevice + "/dev/null": false,
		state.NeedRuntime + "runsc": true, state.NeedRuntime + "io.containerd.absent.v1": false,
		state.NeedCDI + "amd.com/gpu=0": true, state.NeedCDI + "amd.com/gpu=1": false,
		state.NeedDriver + "amd": true, state.NeedDriver + state.AnyGPU: true, state.NeedDriver + "other": false,
		state.NeedDevice + "/dev/null": true, state.NeedAddress + "192.0.2.9": false, "of a later release": false,
		state.NeedNetwork + "proxy": true, state.NeedNetwork + "shared": false, state.NeedInterface + "absent0": false,
	} {
		if got := meets(need, func() system.Info { return engine }, func() []network.Summary { return networks }, apiVersion); got != want {
			t.Errorf("%s: got %t", need, got)
		}
	}
}
