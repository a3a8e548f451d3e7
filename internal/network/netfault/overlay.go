package netfault

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// engineMTU is what an engine assumes for an overlay network without the option.
const engineMTU = 1500

// Overlay is what the checks need to know about an overlay network.
type Overlay struct {
	ID, Name string
	// MTU is the size of the largest packet that the network sends between nodes.
	MTU                uint32
	Encrypted, Ingress bool
}

// Overlays returns the overlay networks by name.
func Overlays(s *store.Snapshot) []Overlay {
	var overlays []Overlay
	for n := range s.Networks.All() {
		if n.GetDriverState().GetName() != model.OverlayDriver {
			continue
		}
		options := n.GetDriverState().GetOptions()
		mtu, _ := strconv.ParseUint(options[state.MTUOption], 10, 16) // too large a number gives the maximum
		_, encrypted := options[model.EncryptedOption]
		overlays = append(overlays, Overlay{
			ID: n.GetId(), Name: store.NameOf(n), MTU: max(cmp.Or(uint32(mtu), engineMTU), state.MinMTU),
			Encrypted: encrypted, Ingress: model.IsIngress(n.GetSpec()),
		})
	}
	slices.SortFunc(overlays, func(a, b Overlay) int { return strings.Compare(a.Name, b.Name) })
	return overlays
}

// DefaultMTU returns the MTU that a new overlay network would have.
func DefaultMTU(s *store.Snapshot) uint32 {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	mtu, _ := state.DefaultMTU(cluster.GetSpec()) // it was validated when it was stored
	return cmp.Or(mtu, engineMTU)
}

// DataPathPort returns the UDP port of the overlay traffic.
func DataPathPort(s *store.Snapshot) uint32 {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	return cmp.Or(cluster.GetVXLANUDPPort(), model.DefaultVXLANPort)
}

// Spans returns the IDs of the nodes that carry the traffic of each overlay, by its ID. Those are the nodes of
// its tasks, and every engine for an ingress network that has a task.
func Spans(s *store.Snapshot, overlays []Overlay) map[string]map[string]bool {
	spans := map[string]map[string]bool{}
	for _, o := range overlays {
		spans[o.ID] = map[string]bool{}
	}
	for t := range s.Tasks.All() {
		for _, a := range t.GetNetworks() {
			if nodes, ok := spans[a.GetNetwork().GetId()]; ok && placed(t) {
				nodes[t.GetNodeId()] = true
			}
		}
	}
	for _, o := range overlays {
		if !o.Ingress || len(spans[o.ID]) == 0 {
			continue
		}
		for n := range s.Nodes.All() {
			if model.BuildsOverlays(n) && !model.NodeLost(n) {
				spans[o.ID][n.GetId()] = true
			}
		}
	}
	return spans
}

// placed reports whether a task runs on a node, or is about to.
func placed(t *api.Task) bool {
	return t.GetNodeId() != "" && model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}
