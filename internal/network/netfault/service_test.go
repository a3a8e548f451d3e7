package netfault_test

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/network/netfault"
	"skep/internal/testing/sim"
	"skep/store"
	"skep/store/collection"
)

func TestServiceWarnings(t *testing.T) {
	t.Parallel()
	blocked := func(from, to string, c skep.Channel) *skep.ProbedLink {
		return &skep.ProbedLink{FromNodeId: from, ToNodeId: to, Blocked: []skep.Channel{c}}
	}
	narrow := func(mtu uint32, o skep.ProbedLink_Oversized) *skep.ProbedLink {
		return &skep.ProbedLink{FromNodeId: "a", ToNodeId: "b", Mtu: mtu, Oversized: o}
	}
	for name, test := range map[string]struct {
		link          *skep.ProbedLink
		service, want string
	}{
		"to a peer":      {blocked("a", "b", skep.Channel_CHANNEL_DATA), "web", "the-back spans the broken link from a to b (no UDP 4789)"},
		"from a peer":    {blocked("a", "b", skep.Channel_CHANNEL_GOSSIP_TCP), "db", "from a to b (no TCP 7946)"},
		"unused node":    {blocked("a", "c", skep.Channel_CHANNEL_DATA), "web", ""},
		"routing mesh":   {blocked("c", "a", skep.Channel_CHANNEL_DATA), "front", "the-ingress spans the broken link from c to a"},
		"others' link":   {blocked("b", "c", skep.Channel_CHANNEL_DATA), "front", ""},
		"removed node":   {blocked("gone", "a", skep.Channel_CHANNEL_DATA), "front", ""},
		"unused ESP":     {blocked("a", "b", skep.Channel_CHANNEL_ESP), "web", ""},
		"wrong source":   {&skep.ProbedLink{FromNodeId: "a", ToNodeId: "b", WrongSource: "10.9.0.1"}, "web", "(wrong source 10.9.0.1)"},
		"small MTU":      {narrow(1400, skep.ProbedLink_DROPPED), "web", "(drops over 1400 bytes)"},
		"network fits":   {narrow(1500, skep.ProbedLink_DROPPED), "web", ""},
		"only fragments": {narrow(1400, skep.ProbedLink_FRAGMENTED), "web", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := sim.NewCluster()
			c.Draw(t, `node a network=overlay
				node b network=overlay
				node c network=overlay
				network back subnet=10.0.1.0/24
				network ingress subnet=10.0.0.0/24 ingress
				service web network=back constraint=node.hostname==a
				service db network=back constraint=node.hostname==b
				service front port=ingress:80 constraint=node.hostname==a
				settle`)
			c.Do(t, func(tx *store.Tx) error {
				return collection.NetworkFindings().Put(tx, &skep.NetworkFindings{Links: []*skep.ProbedLink{test.link}})
			})
			got := strings.Join(netfault.ServiceWarnings(c.Store.Read(), test.service), "\n")
			if !strings.Contains(got, test.want) || test.want == "" && got != "" {
				t.Errorf("warnings = %q, want %q", got, test.want)
			}
		})
	}
}
