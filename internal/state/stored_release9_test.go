package state

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
)

// Release 0.9.0 was the first to store what the tests in this file read.

func storedResource(t *testing.T, kind, message, payload string) *api.Resource {
	t.Helper()
	value, err := hex.DecodeString(payload)
	if err != nil {
		t.Fatal(err)
	}
	return &api.Resource{Kind: kind, Payload: &anypb.Any{TypeUrl: "type.googleapis.com/skep.v1." + message, Value: value}}
}

func TestStoredFormatOfHostSettings(t *testing.T) {
	t.Parallel()
	const stored = `{"devices":[{"source":"/dev/fuse","target":"/dev/fuse","permissions":"rwm"}],"device_cgroup_rules":["c 188:* rwm"],` +
		`"gpus":[{"driver":"nvidia","count":-1,"capabilities":["gpu"]}],"reserved_devices":[{"device_ids":["0"],"options":{"a":"b"}}],` +
		`"runtime":"nvidia","privileged":true,"pid":"host","ipc":"host","uts":"host","userns_mode":"host","cgroup":"host",` +
		`"ports":[{"host_ip":"10.0.0.1","published":"53","target":53,"protocol":"udp"}],` +
		`"network_of":"home_vpn","after_healthy":true,"shares_network":true}`
	want := HostSettings{
		Devices:           []Device{{Source: "/dev/fuse", Target: "/dev/fuse", Permissions: "rwm"}},
		DeviceCgroupRules: []string{"c 188:* rwm"},
		GPUs:              []DeviceRequest{{Driver: "nvidia", Count: -1, Capabilities: []string{"gpu"}}},
		ReservedDevices:   []DeviceRequest{{IDs: []string{"0"}, Options: map[string]string{"a": "b"}}},
		Runtime:           "nvidia", Privileged: true, PID: "host", IPC: "host", UTS: "host", UsernsMode: "host", Cgroup: "host",
		Ports:     []HostPort{{Address: "10.0.0.1", Published: "53", Target: 53, Protocol: "udp"}},
		NetworkOf: "home_vpn", AfterHealthy: true, SharesNetwork: true,
	}
	container := &api.ContainerSpec{Labels: map[string]string{"skep.host-settings": stored}}
	if got := HostSettingsOf(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := want.String(); got != stored { // another text would restart the service at its next deploy
		t.Errorf("it is now stored as %s", got)
	}
}

func TestStoredFormatOfHostNamesAndRouteChecks(t *testing.T) {
	t.Parallel()
	name, _ := HostNameOf(storedResource(t, "skep.host-name", "ReplicaName", "0a0973686f705f64622e31120c336632613963316437653430"))
	if want := (&skep.ReplicaName{Replica: "shop_db.1", HostName: "3f2a9c1d7e40"}); !proto.Equal(name, want) {
		t.Errorf("got %v, want %v", name, want)
	}
	if got := HostNameID("shop_db.1"); got != "skep.host-name.337d0f8c49bdda3287bcfb15" {
		t.Errorf("the name is now stored under %s", got)
	}

	task := &api.Task{Annotations: &api.Annotations{Labels: map[string]string{
		"skep.host-name":   "3f2a9c1d7e40",
		"skep.route-check": `{"marker":"m.invalid","state":"overdue","proxy":"Traefik","at":"2027-01-02T03:04:05Z"}`,
	}}}
	if got := HostName(task); got != "3f2a9c1d7e40" {
		t.Errorf("the task's host name is %q", got)
	}
	want := RouteCheck{Marker: "m.invalid", State: RouteOverdue, Proxy: "Traefik", At: time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)}
	if got := RouteCheckOf(task); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestStoredFormatOfWorkingClients(t *testing.T) {
	t.Parallel()
	const payload = "1204686f6d658a011f0a08686f6d655f76706e92020f0a08686f6d655f6170701203696431980201"
	owner := &skep.DeployedService{Name: "home_vpn", WorkingClients: map[string]string{"home_app": "id1"}, ClientFailed: true}
	want := &skep.StackDeploy{Stack: "home", Services: []*skep.DeployedService{owner}}
	if got, _ := DeployOf(storedResource(t, "skep.deploy", "StackDeploy", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
