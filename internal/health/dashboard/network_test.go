package dashboard

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// checkedNetwork reports a broken link from e0 to e1 among some engines, of which e2 is not checked.
type checkedNetwork struct {
	skep.UnimplementedNetworkChecksServer
	engines int
}

func (c *checkedNetwork) CheckNetwork(_ context.Context, r *skep.CheckNetworkRequest) (*skep.CheckNetworkResponse, error) {
	if !r.Cached {
		return nil, model.Errorf(model.Invalid, "a page must not start probes")
	}
	response := &skep.CheckNetworkResponse{DataPathPort: 4789, CheckedAt: timestamppb.Now(), Links: []*skep.ProbedLink{
		{FromNodeId: "e0", ToNodeId: "e1", Blocked: []skep.Channel{skep.Channel_CHANNEL_DATA}},
		{FromNodeId: "e1", ToNodeId: "e0", Mtu: 1500},
	}}
	for i := range c.engines {
		response.Nodes = append(response.Nodes, &skep.ProbedNode{NodeId: fmt.Sprint("e", i), Hostname: fmt.Sprint("host-e", i)})
	}
	response.Nodes[2].Error = "<b>down"
	return response, nil
}

func TestNodesPageShowsTheNetwork(t *testing.T) {
	t.Parallel()
	const unchecked = "host-e2</a> is not checked: &lt;b&gt;down"
	for engines, want := range map[int][]string{
		3:  {"Broken links: 1 of 2", "To host-e2", `bad">no UDP 4789`, `idle">not checked`, `good">ok`, unchecked},
		10: {"Broken links: 1 of 2", "<th>Result", "host-e0", "host-e1", `bad">no UDP 4789`, unchecked},
	} {
		f := newFixture(t)
		f.network.engines = engines
		if page := f.await("/nodes", "host-m1"); strings.Contains(page, `id="network"`) {
			t.Error("a swarm without engines has a matrix")
		}
		for i := range engines {
			n := newNode(fmt.Sprint("e", i))
			n.Description.Engine = &api.EngineDescription{Plugins: []*api.PluginDescription{{Type: "Network", Name: "overlay"}}}
			f.create(n)
		}
		f.await("/nodes", want...)
	}
}
