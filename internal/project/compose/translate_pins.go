package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/service/pin"
	"skep/internal/sys/escape"
)

// This file pins services to the nodes with their folders. If this machine is no node, a pin to it has no ID.

// declaredNode returns the ID of the node that the user's own constraints name, or "".
func (s serviceTranslator) declaredNode() string {
	return cmp.Or(pin.Parse(pin.First(s.constraints())), s.nodeNamedByHostname())
}

func (s serviceTranslator) constraints() []string {
	return valueOr(s.Deploy, spec.DeployConfig{}).Placement.Constraints
}

// nodeNamedByHostname returns the ID of the node that a node.hostname constraint requires, or "". For a service with a pin,
// the leader compares that constraint with the node of its folders.
func (s serviceTranslator) nodeNamedByHostname() string {
	if deployed := s.swarm.Services[s.serviceName(s.Name)]; pin.Node(deployed.GetTask()) != "" {
		return ""
	}
	for _, constraint := range s.constraints() {
		if key, name, _ := strings.Cut(strings.ToLower(constraint), "=="); strings.TrimSpace(key) == "node.hostname" {
			return s.nodeWithHostname(strings.TrimSpace(name))
		}
	}
	return ""
}

// nodeWithHostname ignores case, as a constraint does.
func (s serviceTranslator) nodeWithHostname(wanted string) string {
	var ids []string
	for name, id := range s.swarm.NodesByName {
		if strings.EqualFold(name, wanted) {
			ids = append(ids, id)
		}
	}
	if len(ids) != 1 {
		return ""
	}
	return ids[0]
}

// checkWritableFiles refuses to send the files of a writable path from this manager to the machine of the project. Its
// services could only read them there, while they would write to them here.
func (t *translator) checkWritableFiles(m *relativeMount, services map[string]serviceTranslator) error {
	if t.swarm.Remote || !m.sent() || !m.Writable() || m.IsSent() {
		return nil
	}
	users := slices.DeleteFunc(slices.Collect(maps.Values(services)), func(s serviceTranslator) bool {
		return !slices.ContainsFunc(m.Uses, func(u mounts.Use) bool { return u.Service == s.serviceName(s.Name) })
	})
	isSentAway := func(s serviceTranslator) bool {
		return s.nodeNamedByHostname() != "" && s.nodeNamedByHostname() != t.swarm.Node
	}
	// The owner's own node.id constraint for another node has always sent the files there, so it does after 'down' too.
	mayRunHere := func(s serviceTranslator) bool { return s.declaredNode() == "" || s.declaredNode() == t.swarm.Node }
	moveLater := ", and then run 'swarmctl stack move " + t.name + " --to NODE'"
	var remedy string
	switch isDeployed := len(t.swarm.Services) > 0; {
	case slices.ContainsFunc(users, isSentAway):
		remedy = "deploy without the node.hostname constraint" + moveLater
	case !t.swarm.RunsElsewhere(), !isDeployed && !slices.ContainsFunc(users, mayRunHere):
		return nil
	case isDeployed:
		remedy = "first bring the project here with 'swarmctl stack move " + t.name + " --to " + t.ownNodeName() + "'"
	case t.hasClaimElsewhere(services): // the leader would refuse --node
		remedy = "copy them to the machine that has the project's data, and mount them by their absolute path"
	default:
		remedy = "deploy with '--node " + t.ownNodeName() + "'" + moveLater
	}
	return fmt.Errorf("%.200s has files on this machine, but its services run on another, where they could not write to them; "+
		"if they only read them, add :ro; otherwise %s", m.path, remedy)
}

// hasClaimElsewhere reports whether a service without a node of its own has its data on another node than this one.
func (t *translator) hasClaimElsewhere(services map[string]serviceTranslator) bool {
	for _, s := range services {
		isElsewhere := func(c *skep.VolumeClaim) bool {
			return c.Service == s.serviceName(s.Name) && c.NodeId != t.swarm.Node && claims.StateOf(c).Places()
		}
		if s.declaredNode() == "" && slices.ContainsFunc(t.swarm.Claims, isElsewhere) {
			return true
		}
	}
	return false
}

// ownNodeName returns how a command refers to the node on this machine.
func (t *translator) ownNodeName() string {
	for name, id := range t.swarm.NodesByName {
		if id == t.swarm.Node && escape.Argument(name) == name {
			return name
		}
	}
	return t.swarm.Node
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
	record := &skep.ServiceMounts{Paths: s.extras.paths, Pin: s.extras.pin, LiveFiles: s.extras.liveFiles}
	if len(s.extras.localPaths) > 0 {
		record.FolderInode = inodeOf(s.dir)
	}
	declared, needed := pin.Node(task), s.extras.pin.GetNodeId()
	if declared != "" {
		record.Pin = &skep.NodePin{NodeId: declared, Reason: skep.NodePin_USER}
	}
	if needed == "" {
		return record
	}
	if declared != "" && declared != needed {
		s.failf(s.key+".deploy.placement.constraints", "no node can meet %.80s, because the service must run with the project's "+
			"folders on another node; remove the constraint, or change it to %s; 'swarmctl stack move %s --to NODE' moves the project",
			pin.To(declared), pin.To(needed), s.name)
	}
	pin.Add(task, needed) // even after the user's own, because dropping it would change the deployed specs
	return record
}
