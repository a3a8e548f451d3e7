package netcheck

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/netfault"
	"skep/model"
	"skep/store"
)

// maxNetworkSizes bounds the packet sizes that come from the MTUs of networks.
const maxNetworkSizes = 8

// commonMTUs returns the MTUs of usual links and tunnels, such as PPPoE, cloud networks and WireGuard.
func commonMTUs() []uint32 {
	return []uint32{576, 1000, 1200, 1280, 1320, 1360, 1380, 1400, 1420, 1440, 1450, 1460, 1480, 1492, 1500}
}

// needs is what a swarm requires of the network between its nodes.
type needs struct {
	channels []skep.Channel
	// carrier is the channel on which the MTU is measured.
	carrier skep.Channel
	// sizes are the packet sizes to try, ascending. The last is the largest that a network sends.
	sizes        []uint32
	dataPathPort uint32
	keys         []*api.EncryptionKey
	// published are the ingress ports on which every engine should listen.
	published []string
}

func needsOf(s *store.Snapshot) needs {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	n := needs{
		channels:     []skep.Channel{skep.Channel_CHANNEL_GOSSIP_TCP, skep.Channel_CHANNEL_GOSSIP_UDP},
		dataPathPort: netfault.DataPathPort(s), keys: cluster.GetNetworkBootstrapKeys(), published: publishedPorts(s),
	}
	plain, encrypted, mtus := false, false, []uint32{netfault.DefaultMTU(s)}
	for _, o := range netfault.Overlays(s) {
		plain, encrypted, mtus = plain || !o.Encrypted, encrypted || o.Encrypted, append(mtus, o.MTU)
	}
	if encrypted {
		n.carrier = skep.Channel_CHANNEL_ESP
		n.channels = append(n.channels, n.carrier)
	}
	if plain || !encrypted { // a swarm that encrypts everything may block plain VXLAN on purpose
		n.carrier = skep.Channel_CHANNEL_DATA
		n.channels = append(n.channels, n.carrier)
	}
	slices.Sort(n.channels)
	mtus = sortedSet(mtus)
	mtus = mtus[max(len(mtus)-maxNetworkSizes, 0):]
	common := slices.DeleteFunc(commonMTUs(), func(size uint32) bool { return size > slices.Max(mtus) })
	n.sizes = sortedSet(append(common, mtus...))
	return n
}

func (n needs) largest() uint32 { return n.sizes[len(n.sizes)-1] }

func sortedSet(sizes []uint32) []uint32 { return slices.Compact(slices.Sorted(slices.Values(sizes))) }

// publishedPorts returns the ingress ports of the running tasks. An engine opens a port only while it
// has such a task behind it.
func publishedPorts(s *store.Snapshot) []string {
	var ports []string
	for service := range s.Services.All() {
		for _, port := range service.GetEndpoint().GetPorts() {
			checkable := port.GetPublishMode() == api.PortConfig_INGRESS && port.GetProtocol() != api.PortConfig_SCTP
			if checkable && served(s, service, port) {
				ports = append(ports, fmt.Sprintf("%d/%s", port.GetPublishedPort(), strings.ToLower(port.GetProtocol().String())))
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func served(s *store.Snapshot, service *api.Service, port *api.PortConfig) bool {
	same := func(p *api.PortConfig) bool {
		return p.GetPublishMode() == port.GetPublishMode() && p.GetProtocol() == port.GetProtocol() &&
			p.GetPublishedPort() == port.GetPublishedPort()
	}
	for t := range s.TasksOf(service.GetId()) {
		node, _ := s.Nodes.Get(t.GetNodeId())
		running := t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
		reachable := model.BuildsOverlays(node) && node.GetStatus().GetState() == api.NodeStatus_READY
		if running && reachable && slices.ContainsFunc(t.GetEndpoint().GetPorts(), same) {
			return true
		}
	}
	return false
}
