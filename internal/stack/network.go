package stack

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/health/netfault"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// networkWarnings says which networks of svc span a broken link once its tasks are placed.
func (s *simulation) networkWarnings(svc *api.Service) []string {
	return netfault.ServiceWarnings(s.store.Read(), svc.GetId())
}

// lacksNetwork reports whether a service uses a network that neither the swarm nor the stack has.
func (r *request) lacksNetwork(s *store.Snapshot) bool {
	for _, spec := range r.specs() {
		for _, a := range spec.GetTask().GetNetworks() {
			_, named := s.Networks.Named(a.Target)
			_, byID := s.Networks.Get(a.Target)
			if !named && !byID && !r.declared[objectKey{store.KindNetwork, a.Target}] {
				return true
			}
		}
	}
	return false
}

// onlyABridge returns an error if a node reports a bridge network with a name that the swarm lacks.
func onlyABridge(s *store.Snapshot, name string) error {
	var nodes []string
	reports := claims.NewIndex(s)
	for n := range s.Nodes.All() {
		if slices.Contains(reports.Inventory(n.GetId()).GetReport().GetBridgeNetworks(), name) {
			nodes = append(nodes, state.NodeName(n))
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return model.Errorf(model.Invalid, "it is a bridge network on %s, and a service needs an overlay; to replace it, "+
		"disconnect its containers there with 'docker network disconnect %s CONTAINER', run 'docker network rm %[2]s' and "+
		"'swarmctl network create --attachable %[2]s', and connect them again", strings.Join(nodes, " and "), escape.Argument(name))
}
