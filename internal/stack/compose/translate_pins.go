package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api"
	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/internal/workload/pin"
)

// This file pins services to the nodes with their folders. If this machine is no node, a pin to it has no ID.

// declaredNode returns the ID in the user's own pin, or "".
func (s serviceTranslator) declaredNode() string {
	return pin.Parse(pin.First(valueOr(s.Deploy, spec.DeployConfig{}).Placement.Constraints))
}

func (s serviceTranslator) localVolumes() (names []string) {
	for _, v := range s.Volumes {
		if declared, ok := s.project.Volumes[v.Source]; ok && v.Type == spec.VolumeTypeVolume && isLocal(declared) {
			names = append(names, cmp.Or(declared.Name, s.name+"_"+v.Source))
		}
	}
	return names
}

func (s serviceTranslator) pinToFolder(node string) {
	if other := s.extras.pin.GetNodeId(); other != "" && node != "" && other != node {
		s.failf(s.key+".volumes", "the service's folders are on different nodes; deploy on the manager that should have them")
	}
	s.extras.pin = &skep.NodePin{NodeId: node, Reason: skep.NodePin_FOLDER}
}

// pinSharingServices keeps every service that shares a local volume with a pinned one on the same node.
func pinSharingServices(byName map[string]serviceTranslator) {
	services := slices.SortedFunc(maps.Values(byName), func(a, b serviceTranslator) int { return strings.Compare(a.key, b.key) })
	for _, s := range services {
		if s.extras.pin.GetReason() != skep.NodePin_FOLDER {
			continue
		}
		node, where := s.extras.pin.NodeId, "one node"
		if node == s.swarm.Node {
			where = "this machine"
		}
		for _, other := range claims.Sharing(services, serviceTranslator.localVolumes, s.localVolumes()...) {
			if other.extras.pin != nil {
				continue
			}
			other.extras.pin = &skep.NodePin{NodeId: node, Reason: skep.NodePin_SHARED_VOLUME}
			if s.swarm.SeveralMachines {
				other.informf(other.key+".volumes", "the service runs only on %s, because it shares a volume with one that does", where)
			}
		}
	}
}

// addPin gives the task of a project's service its pin, and returns what the leader is to record.
func (s serviceBuilder) addPin(task *api.TaskSpec) *skep.ServiceMounts {
	if !s.options.Compose {
		return nil
	}
	record := &skep.ServiceMounts{Paths: s.extras.paths, Pin: s.extras.pin}
	declared, needed := pin.Node(task), s.extras.pin.GetNodeId()
	if declared != "" {
		record.Pin = &skep.NodePin{NodeId: declared, Reason: skep.NodePin_USER}
	}
	if needed == "" {
		return record
	}
	if declared != "" && declared != needed {
		s.failf(s.key+".deploy.placement.constraints", "no node can meet %.80s, because the service must run with the project's "+
			"folders on another node; remove the constraint, or change it to %s", pin.To(declared), pin.To(needed))
	}
	pin.Add(task, needed) // even after the user's own, because dropping it would change the deployed specs
	return record
}
