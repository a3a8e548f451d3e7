package dockerapi_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/dockerapi"
	"skep/internal/testing/fakeengine"
	"skep/internal/testing/testcluster"
)

// echoPath answers each route of an engine with a body that includes the requested path.
func echoPath(w http.ResponseWriter, r *http.Request) {
	switch path.Base(r.URL.Path) {
	case "networks":
		fmt.Fprintf(w, `[{"Name":%q,"Scope":"local"}]`, r.URL.Path)
	case "volumes":
		fmt.Fprintf(w, `{"Volumes":[{"Name":%q}]}`, r.URL.Path)
	case "events":
		fmt.Fprintf(w, `{"Type":"container","scope":"local","Action":%q}`, r.URL.Path)
	case "malformed":
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"message":%q}`, r.URL.Path)
	default:
		fmt.Fprintf(w, `{"Name":%q}`, r.URL.Path)
	}
}

// Docker 29 accepts API versions from 1.44 or, in later releases, from 1.40.
func TestClientIsOlderThanTheEnginesMinimum(t *testing.T) {
	for _, oldest := range []string{"1.40", "1.44"} {
		engine := fakeengine.Start(t, oldest, "1.52", echoPath)
		proxy := httptest.NewServer(dockerapi.New(dockerapi.Config{Conn: workerConn{}, Engine: engine.Socket}))
		t.Cleanup(proxy.Close)
		target, _ := url.Parse(proxy.URL)
		docker := client{t, httputil.NewSingleHostReverseProxy(target), http.Header{}}

		docker.expect(`GET /v1.24/networks?filters={"scope":["local"]}`, 200, "/v"+oldest+"/networks")
		docker.expect("GET /v1.24/volumes", 200, "/v"+oldest+"/volumes")
		docker.expect("GET /v1.24/events?until=1", 200, "/v"+oldest+"/events")
		docker.expect("GET /v1.24/info", 200, "/v"+oldest+"/info")
		docker.expect("GET /v1.45/info", 200, "/v1.45/info")
		docker.expect("GET /v1.30/distribution/localhost:1/web/json", 200, "/v1.52/distribution")
		docker.expect("GET /v1.45/networks/malformed?scope=local", 400, "/v1.45/networks/malformed")
		// Skep cannot translate the bodies that it passes through.
		docker.expect("GET /v1.24/containers/json", 400, "at least API "+oldest)

		v := parse[system.VersionResponse](t, docker.expect("GET /v1.24/version", 200, ""))
		if v.Version != "fake" || v.APIVersion != "1.52" || v.MinAPIVersion != oldest {
			t.Errorf("engine with minimum %s: /version reports %+v", oldest, v)
		}
	}
}

func TestAnnouncedMinimumIsAtLeastSkeps(t *testing.T) {
	docker := pairedWorker(t, "1.41", `{"ApiVersion":"1.41","MinAPIVersion":"1.12"}`)
	docker.expect("GET /version", 200, `"ApiVersion":"1.44","MinAPIVersion":"1.24"`)
}

func TestNetworkStatus(t *testing.T) {
	withManager(t, func(c *testcluster.Cluster, docker client) {
		docker.expect(`POST /networks/create {"Name":"sized","Driver":"overlay",
			"IPAM":{"Config":[{"Subnet":"0.0.0.0/20"}]}}`, 201, "")
		docker.expect(`POST /networks/create {"Name":"back","Driver":"overlay","IPAM":{"Config":[
			{"Subnet":"172.20.0.0/24","IPRange":"172.20.0.128/28","AuxiliaryAddresses":{"a":"172.20.0.2","b":"172.20.0.130"}},
			{"Subnet":"fd00::/64"},{"Subnet":"fd01::/48"}]}}`, 201, "")
		docker.expect(`POST /services/create {"Mode":{"Replicated":{"Replicas":2}},
			"TaskTemplate":{"ContainerSpec":{"Image":"localhost:1/web"},"Networks":[{"Target":"sized"}],
			"Placement":{"Constraints":["node.hostname==none"]}}}`, 201, "")
		c.Wait(time.Second)
		inspect := func(target string) network.Inspect {
			return parse[network.Inspect](c.T(), docker.expect("GET "+target, 200, ""))
		}

		sized := inspect("/v1.52/networks/sized")
		subnet := sized.IPAM.Config[0].Subnet
		if subnet.Bits() != 20 || !strings.HasPrefix(subnet.String(), "10.") {
			t.Errorf("0.0.0.0/20 gave the subnet %v", subnet)
		}
		// The network, broadcast and gateway addresses, a virtual IP and two tasks.
		checkStatus(c.T(), sized, network.SubnetStatuses{subnet: {IPsInUse: 6, DynamicIPsAvailable: 4090}})
		checkStatus(c.T(), inspect("/networks/back"), network.SubnetStatuses{
			netip.MustParsePrefix("172.20.0.0/24"): {IPsInUse: 5, DynamicIPsAvailable: 15},
			netip.MustParsePrefix("fd00::/64"):     {IPsInUse: 2, DynamicIPsAvailable: 1<<64 - 2},
			netip.MustParsePrefix("fd01::/48"):     {IPsInUse: 2, DynamicIPsAvailable: 1<<64 - 1},
		})
		if old := inspect("/v1.51/networks/sized"); old.Status != nil {
			t.Errorf("API 1.51 got the status %+v", old.Status)
		}
	})
}

// networkConn is a manager with one network, which answers Insight.Addresses with usage.
type networkConn struct {
	grpc.ClientConnInterface
	usage []*skep.SubnetAddresses
}

func (c networkConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	n := &api.Network{Id: "n1", Ipam: &api.IPAMOptions{Configs: []*api.IPAMConfig{{Subnet: "10.0.1.0/24"}}}}
	switch reply := reply.(type) {
	case *api.GetNetworkResponse:
		reply.Network = n
	case *api.ListNetworksResponse:
		reply.Networks = []*api.Network{n}
	case *skep.AddressesResponse:
		reply.Subnets = c.usage
	}
	return nil
}

func TestSwarmStatusReplacesTheEngines(t *testing.T) {
	const local = `{"Id":"n1","Scope":"swarm","Peers":[{"Name":"host-1"}],
		"Status":{"IPAM":{"Subnets":{"10.0.1.0/24":{"IPsInUse":4,"DynamicIPsAvailable":252}}}}}`
	engine := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, local) })
	for inUse, usage := range map[uint64][]*skep.SubnetAddresses{
		9: {{Prefix: "10.0.1.0/24", InUse: 9, Available: 247}},
		4: nil, // a manager before 0.3.0
	} {
		handler := dockerapi.New(dockerapi.Config{Conn: networkConn{usage: usage}, Engine: engine.Socket})
		n := parse[network.Inspect](t, client{t, handler, http.Header{}}.expect("GET /v1.52/networks/n1", 200, "host-1"))
		checkStatus(t, n, network.SubnetStatuses{
			netip.MustParsePrefix("10.0.1.0/24"): {IPsInUse: inUse, DynamicIPsAvailable: 256 - inUse},
		})
	}
}

func checkStatus(t *testing.T, n network.Inspect, want network.SubnetStatuses) {
	t.Helper()
	if n.Status == nil || !maps.Equal(n.Status.IPAM.Subnets, want) {
		t.Errorf("network %s has the status %+v, want %+v", n.Name, n.Status, want)
	}
}

func TestEventsFollowAccept(t *testing.T) {
	docker := pairedWorker(t, "1.52", `{"Type":"container","scope":"local"}`)
	for _, c := range []struct{ version, accept, want, start string }{
		{"1.51", "", "application/json", "{"},
		{"1.52", "", "application/jsonl", "{"},
		{"1.52", "*/*", "application/jsonl", "{"},
		{"1.51", "application/x-ndjson", "application/x-ndjson", "{"},
		{"1.52", "application/json-seq", "application/json-seq", "\x1e{"},
		{"1.52", "application/json-seq, application/jsonl", "application/jsonl", "{"},
		{"1.52", "application/jsonl;q=0.5, application/json-seq;q=0.9", "application/json-seq", "\x1e{"},
		{"1.52", "application/json-seq;q=0", "application/jsonl", "{"},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v"+c.version+"/events?until=1", nil)
		r.Header.Set("Accept", c.accept)
		docker.handler.ServeHTTP(w, r)
		if got := w.Header().Get("Content-Type"); got != c.want || !strings.HasPrefix(w.Body.String(), c.start) {
			t.Errorf("%v: got %s, %q", c, got, w.Body)
		}
	}
}
