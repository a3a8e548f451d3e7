package netcheck

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/store"
)

// withTunnels makes each link take the way that its engine's traffic takes, and adds a trial of each tunnel that waits
// for one.
func withTunnels(links []*link, tunnels *encryption.Swarm) []*link {
	var trials []*link
	for _, l := range links {
		from, to := tunnels.Machine(l.from.NodeId), tunnels.Machine(l.to.NodeId)
		if from.StageTowards(to) >= encryption.Routed {
			l.tunnelMTU = from.Report.GetMtu()
		} else if awaitsTrial(tunnels, linkID{l.from.NodeId, l.to.NodeId}) {
			trials = append(trials, &link{from: l.from, to: l.to, sent: map[test]uint32{}, tunnelMTU: from.Report.GetMtu(), isTrial: true})
		}
	}
	return append(links, trials...)
}

func awaitsTrial(tunnels *encryption.Swarm, id linkID) bool {
	from, to := tunnels.Machine(id[0]), tunnels.Machine(id[1])
	if from == nil || to == nil {
		return false
	}
	return from.StageTowards(to) == encryption.Probing && to.StageTowards(from) == encryption.Probing
}

// narrowed returns what l must carry. In a tunnel, a full-size packet has the tunnel's MTU, to which the kernel makes
// the senders of a wider network adapt.
func (l *link) narrowed(n needs) needs {
	if l.isTrial {
		n.channels = []skep.Channel{skep.Channel_CHANNEL_DATA, skep.Channel_CHANNEL_GOSSIP_TCP, skep.Channel_CHANNEL_GOSSIP_UDP}
		n.carrier = skep.Channel_CHANNEL_DATA
	}
	if l.tunnelMTU == 0 || n.carrier == skep.Channel_CHANNEL_ESP || n.largest() <= l.tunnelMTU {
		return n
	}
	smaller := slices.DeleteFunc(slices.Clone(n.sizes), func(size uint32) bool { return size >= l.tunnelMTU })
	n.sizes = append(smaller, l.tunnelMTU)
	return n
}

// settleTrials returns the trials to store: the latest of each tunnel that waits for one.
func settleTrials(stored, latest []*skep.ProbedLink, tunnels *encryption.Swarm) []*skep.ProbedLink {
	trials := netfault.NewMatrix(slices.Concat(stored, latest))
	maps.DeleteFunc(trials, func(id linkID, _ *skep.ProbedLink) bool { return !awaitsTrial(tunnels, id) })
	sorted := sortedLinks(trials)
	return sorted[:min(len(sorted), maxLinks)]
}

// tunnelsChanged reports whether a machine has reported other tunnels.
func tunnelsChanged(c store.Change) bool {
	reportOf := func(o store.Object) *skep.WireGuardReport {
		resource, _ := o.(*api.Resource)
		host, _ := state.HostNetworkOf(resource)
		return host.GetWireguard()
	}
	return !proto.Equal(reportOf(c.Old), reportOf(c.New))
}
