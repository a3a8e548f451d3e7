package state

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

// Release 0.10.0 was the first to store what the tests in this file read.

func TestStoredFormatOfLocalNetworks(t *testing.T) {
	t.Parallel()
	const stored = `{"unconfined_paths":true,"networks":[{"name":"lan","aliases":["web"],"replica_prefix":"home-web-",` +
		`"ipv4_address":"10.0.0.5","ipv6_address":"fd00::5","mac_address":"02:42:ac:11:00:02","driver_opts":{"a":"b"},"gw_priority":1,` +
		`"definition":{"driver":"macvlan","driver_opts":{"parent":"eth0"},"ipam":{"config":[{"subnet":"10.0.0.0/24","gateway":"10.0.0.1"}]},` +
		`"internal":true}},{"name":"proxy"}]}`
	pool := AddressPool{Subnet: netip.MustParsePrefix("10.0.0.0/24"), Gateway: netip.MustParseAddr("10.0.0.1")}
	lan := LocalNetwork{
		Name: "lan", Aliases: []string{"web"}, ReplicaPrefix: "home-web-",
		IPv4Address: "10.0.0.5", IPv6Address: "fd00::5", MACAddress: "02:42:ac:11:00:02",
		DriverOptions: map[string]string{"a": "b"}, GatewayPriority: 1,
		Definition: &NetworkDefinition{
			Driver: "macvlan", DriverOptions: map[string]string{"parent": "eth0"}, IPAM: NetworkIPAM{Pools: []AddressPool{pool}}, Internal: true,
		},
	}
	want := HostSettings{UnconfinedPaths: true, Networks: []LocalNetwork{lan, {Name: "proxy"}}}
	container := &api.ContainerSpec{Labels: map[string]string{"skep.host-settings": stored}}
	if got := HostSettingsOf(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := want.String(); got != stored { // another text would restart the service at its next deploy
		t.Errorf("it is now stored as %s", got)
	}
}

func TestStoredFormatOfEndedContainers(t *testing.T) {
	t.Parallel()
	task := &api.Task{Annotations: &api.Annotations{Labels: map[string]string{
		"skep.ended-container": `{"blocks_slot":true,"runs_again":true,"stopped_at":"2027-01-03T03:04:05Z"}`,
		"skep.routine-exit":    "true",
		"skep.routine-count":   "3",
	}}}
	want := EndedContainer{BlocksSlot: true, RunsAgain: true, StoppedAt: time.Date(2027, 1, 3, 3, 4, 5, 0, time.UTC)}
	if got := EndedContainerOf(task); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !RoutineExit(task) || RoutineCount(task) != 3 {
		t.Errorf("the exit is routine: %t, after %d others", RoutineExit(task), RoutineCount(task))
	}
}

func TestStoredFormatOfPausedDeploys(t *testing.T) {
	t.Parallel()
	const payload = "1204686f6d65e00301f203020864fa0306776f726b6572"
	want := &skep.StackDeploy{Stack: "home", SitesChecked: true, PausedAt: &timestamppb.Timestamp{Seconds: 100}, Portless: []string{"worker"}}
	if got, _ := DeployOf(storedResource(t, "skep.deploy", "StackDeploy", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
