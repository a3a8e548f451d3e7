package healthreport_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func blocked(from, to string, channels ...skep.Channel) *skep.ProbedLink {
	return &skep.ProbedLink{FromNodeId: from, ToNodeId: to, Blocked: channels}
}

func narrow(mtu uint32, o skep.ProbedLink_Oversized) *skep.ProbedLink {
	return &skep.ProbedLink{FromNodeId: "a", ToNodeId: "b", Mtu: mtu, Oversized: o}
}

func links(l ...*skep.ProbedLink) func(*world) { return found(&skep.NetworkFindings{Links: l}) }

func probed(n ...*skep.ProbedNode) func(*world) { return found(&skep.NetworkFindings{Nodes: n}) }

func found(f *skep.NetworkFindings) func(*world) {
	return func(w *world) {
		w.Do(w.t, func(tx *store.Tx) error { return collection.NetworkFindings().Put(tx, f) })
	}
}

func spanPrivateAddresses(w *world) {
	w.run("node a network=overlay; node b network=overlay")
	w.run("network back subnet=10.0.1.0/24; service web replicas=2 network=back")
}

func spanEncryptedNetwork(versions ...string) func(*world) {
	return func(w *world) {
		spanPrivateAddresses(w)
		w.networkOption("back", model.EncryptedOption, "")
		runDocker(versions...)(w)
	}
}

// runDocker gives the nodes a and b their versions of Docker.
func runDocker(versions ...string) func(*world) {
	return func(w *world) {
		for i, id := range []string{"a", "b"} {
			w.Do(w.t, func(tx *store.Tx) error {
				n, _ := tx.Nodes.Get(id)
				n = proto.CloneOf(n)
				n.Description.Engine.EngineVersion = versions[i]
				return tx.Update(n)
			})
		}
	}
}

func TestEncryptedNetworkNeedsNoOptionOverTunnels(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	spanEncryptedNetwork("26.1.5", "29.0.0")(w)
	addresses := map[string]string{"a": "10.1.0.1", "b": "10.1.0.2"}
	for id, other := range map[string]string{"a": "b", "b": "a"} {
		w.pair(id+"d", id, pair.Record{})
		report := &skep.HostNetwork{NodeId: id + "d", Wireguard: &skep.WireGuardReport{
			Self:  &skep.WireGuardPeer{PublicKey: id, DataPathAddr: addresses[id]},
			Peers: []*skep.WireGuardPeer{{PublicKey: other, DataPathAddr: addresses[other], Stage: skep.WireGuardPeer_SEALED}},
		}}
		w.Do(w.t, func(tx *store.Tx) error { return collection.HostNetworks().Put(tx, report) })
	}
	if problems := w.report().Problems; len(problems) == 0 || !strings.Contains(problems[0].Next, "which it no longer needs") {
		t.Errorf("got %v", problems)
	}
}

func (w *world) networkOption(id, key, value string) {
	w.Do(w.t, func(tx *store.Tx) error {
		n, _ := tx.Networks.Get(id)
		n = proto.CloneOf(n)
		n.DriverState.Options = map[string]string{key: value}
		return tx.Update(n)
	})
}

// expectNetworkProblems compares the texts of the problems that the network checks cause.
func (w *world) expectNetworkProblems(want ...string) {
	w.t.Helper()
	var got []string
	for _, p := range w.report().Problems {
		if strings.HasPrefix(p.Id, "network-") {
			got = append(got, p.What, p.Why)
		}
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		w.t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestBlockedLinksToANodeShareAProblem(t *testing.T) {
	t.Parallel()
	const tcp, udp = skep.Channel_CHANNEL_GOSSIP_TCP, skep.Channel_CHANNEL_GOSSIP_UDP
	w := newWorld(t)
	w.run("node c")
	links(blocked("c", "a", tcp, udp, skep.Channel_CHANNEL_ESP), blocked("b", "a", tcp, udp))(w)
	w.expectNetworkProblems("node a does not receive TCP 7946 and UDP 7946 from b and c; ESP from c",
		"without gossip, service names can miss the tasks on other nodes; "+
			"without ESP (IP protocol 50), requests on encrypted networks hang")
	w.run("remove node c; remove node b")
	w.expectNetworkProblems()
}

func TestMTUProblemEndsWithItsRemedy(t *testing.T) {
	t.Parallel()
	const what = "the link from a to b drops packets over 1400 bytes"
	w := newWorld(t)
	w.run("retain 5; network old subnet=10.0.1.0/24; network fitting subnet=10.0.2.0/24")
	w.networkOption("fitting", state.MTUOption, "1400")
	links(narrow(1400, skep.ProbedLink_DROPPED))(w)
	w.expectNetworkProblems(what, "network the-old sends larger ones, so large requests and replies hang")
	w.networkOption("old", state.MTUOption, "1300")
	w.expectNetworkProblems(what, "new networks would send larger ones")
	w.Do(t, func(tx *store.Tx) error {
		c, _ := tx.Clusters.Named(model.ClusterName)
		c = proto.CloneOf(c)
		c.Spec.Annotations.Labels = map[string]string{state.DefaultMTULabel: "1400"}
		return tx.Update(c)
	})
	w.expectNetworkProblems()
}

func TestEncryptedNetworkMaySpanPublicAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	spanPrivateAddresses(w)
	probed(&skep.ProbedNode{NodeId: "a", DataPathAddr: "203.0.113.1"})(w)
	w.networkOption("back", model.EncryptedOption, "")
	w.expectNetworkProblems()
}

func TestReceiverHearsThatALinkNoLongerDropsPackets(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var reports []*skep.ClusterHealthResponse
	for _, o := range []skep.ProbedLink_Oversized{skep.ProbedLink_DROPPED, skep.ProbedLink_FRAGMENTED, skep.ProbedLink_DROPPED} {
		links(narrow(1400, o))(w)
		reports = append(reports, w.report())
	}
	var events []string
	for _, m := range messagesFor(t, reports) {
		events = append(events, m.Event.String())
	}
	if got := strings.Join(events, " "); got != "STARTED ENDED STARTED" {
		t.Errorf("got %s, want an end while the fragments arrive", got)
	}
}

func TestMTURemedySaysHowToReplaceTheIngressNetwork(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run("network mesh subnet=10.0.1.0/24")
	w.Do(t, func(tx *store.Tx) error {
		n, _ := tx.Networks.Get("mesh")
		n = proto.CloneOf(n)
		n.Spec.Ingress = true
		return tx.Update(n)
	})
	links(narrow(1400, skep.ProbedLink_DROPPED))(w)
	if next := w.report().Problems[0].Next; !strings.Contains(next, "'swarmctl network create the-mesh --ingress'") {
		t.Errorf("got %q", next)
	}
}
