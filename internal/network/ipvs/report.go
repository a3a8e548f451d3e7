package ipvs

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/firewall"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// MissingPlugin returns the entry in its description by which a swarmd says that its machine lacks IPVS.
func MissingPlugin() *api.PluginDescription {
	return &api.PluginDescription{Type: "Missing", Name: "ipvs"}
}

// isMissingOn reports whether m needs IPVS and lacks it.
func isMissingOn(s *store.Snapshot, m pair.Machine) bool {
	lacks := slices.ContainsFunc(m.Swarmd.GetDescription().GetEngine().GetPlugins(), func(p *api.PluginDescription) bool {
		return p.GetType() == MissingPlugin().Type && p.GetName() == MissingPlugin().Name
	})
	return lacks && firewall.BackendOf(s, m) != skep.HostNetwork_NFTABLES
}

// Lacking returns the machines that have reported that they lack IPVS, each as its listed node.
func Lacking(s *store.Snapshot) (nodes []*api.Node) {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if isMissingOn(s, m) {
			nodes = append(nodes, m.Engine)
		}
	}
	return nodes
}

// MissingEverywhere reports whether the swarm has machines that run containers, and each of them lacks IPVS.
func MissingEverywhere(s *store.Snapshot) bool {
	missing := false
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		switch {
		case isMissingOn(s, m):
			missing = true
		case model.HasRuntime(m.Engine, model.RuntimeContainer), pair.WantsEngine(m.Swarmd):
			return false
		}
	}
	return missing
}
