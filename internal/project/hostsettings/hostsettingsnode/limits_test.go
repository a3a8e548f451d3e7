package hostsettingsnode

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

func TestCreateBodyWithLimitsAndOptions(t *testing.T) {
	t.Parallel()
	placeholder := client.ContainerInspectResult{Raw: []byte(`{"Config": {"Labels": {}}, "HostConfig": {"Memory": 64, "MemorySwap": 128}}`)}
	if err := json.Unmarshal(placeholder.Raw, &placeholder.Container); err != nil {
		t.Fatal(err)
	}
	x := &skep.ContainerExchange{
		Settings: `{"umask":0,"domainname":"example.test","storage_opt":{"size":"1G"},"oom_kill_disable":true}`,
		Limits:   `{"cpuset":"1","memswap_limit":64,"blkio_config":{"weight":20,"weight_device":[{"path":"/dev/sda","weight":30}]}}`,
	}
	body, err := createBody(placeholder, x, nil, umaskAPI)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"Umask":0`, `"Domainname":"example.test"`, `"StorageOpt":{"size":"1G"}`, `"OomKillDisable":true`,
		`"CpusetCpus":"1"`, `"MemorySwap":64`, `"BlkioWeight":20`, `"BlkioWeightDevice":[{"Path":"/dev/sda","Weight":30}]`,
	} {
		if !strings.Contains(string(body), want) {
			t.Errorf("%s lacks %s", body, want)
		}
	}
	if _, err := createBody(placeholder, x, nil, deviceUpdateAPI); err == nil {
		t.Error("got a container on an engine that ignores its umask")
	}
	x.Limits = `{"of_a_later_release":1}`
	if _, err := createBody(placeholder, x, nil, umaskAPI); err == nil {
		t.Error("got a container without an unknown limit")
	}
}

func TestSwapIsSentOnlyWithTheMemoryLimit(t *testing.T) {
	t.Parallel()
	limits := state.Limits{MemorySwap: 96}
	if r := resourcesOf(limits, 64); r.Memory != 64 || r.MemorySwap != 96 {
		t.Errorf("got the memory %d and the sum %d", r.Memory, r.MemorySwap)
	}
	if r := resourcesOf(limits, 0); r.MemorySwap != 0 {
		t.Errorf("after the engine has discarded the memory limit: got the sum %d", r.MemorySwap)
	}
}

func TestContainsCPUs(t *testing.T) {
	t.Parallel()
	for wanted, want := range map[string]bool{"0": true, "1-3,8": true, "3-8": false, "9": false, "a": false} {
		if got := containsCPUs("0-3,8", wanted); got != want {
			t.Errorf("%s: got %t", wanted, got)
		}
	}
}
