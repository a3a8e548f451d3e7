package compose

import (
	"slices"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/volumes/claims"
)

// A manager cannot mount its own folders into a service whose data is on another node, for example after a restore.
// It deploys that service as a remote machine would.

// markHeldElsewhere marks the relative mounts of such services as remote, and those of the services that share a folder
// or a local volume with them.
func (t *translator) markHeldElsewhere(services map[string]serviceTranslator, bound []nodePath) {
	users := map[string][]serviceTranslator{} // by volume or path
	var pending []serviceTranslator
	for _, s := range services {
		for _, v := range s.Volumes {
			if declared, ok := s.project.Volumes[v.Source]; ok && v.Type == spec.VolumeTypeVolume && isLocal(declared) {
				users[v.Source] = append(users[v.Source], s)
			}
			m := s.relativeMountOf(v)
			if m == nil {
				continue
			}
			node := t.boundAt(m, bound).node
			if node != "" {
				users[m.path] = append(users[m.path], s)
			}
			if s.isHeldElsewhere(node) {
				pending = append(pending, s)
			}
		}
	}
	for i := 0; i < len(pending); i++ {
		for _, v := range pending[i].Volumes {
			source := v.Source
			if m := pending[i].relativeMountOf(v); m != nil {
				m.remote, source = true, m.path
			}
			pending = append(pending, users[source]...)
			delete(users, source)
		}
	}
}

// isHeldElsewhere reports whether node is not the manager that deploys, and the service must stay there with its data.
func (s serviceTranslator) isHeldElsewhere(node string) bool {
	name := s.serviceName(s.Name)
	isOtherNode := !s.swarm.Remote && node != "" && node != s.swarm.Node
	mayLeave := state.LocalDataPolicyOf(s.swarm.Services[name].GetAnnotations()) == state.LocalDataMove
	return isOtherNode && !mayLeave && slices.ContainsFunc(s.swarm.Claims, func(c *skep.VolumeClaim) bool {
		return c.Service == name && c.NodeId == node && claims.StateOf(c).Places()
	})
}
