package mounts

import (
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// maxStoppedTasks keeps the writes of [Repin] within one transaction.
const maxStoppedTasks = 32

// PinOf returns the pin of a service, or nil. svc may be nil.
func PinOf(s *store.Snapshot, svc *api.Service) *skep.NodePin {
	node := pin.Node(svc.GetSpec().GetTask())
	if node == "" {
		return nil
	}
	if recorded := stored(s, svc.Spec).Pin; recorded.GetNodeId() == node {
		return recorded
	}
	return &skep.NodePin{NodeId: node, Reason: deriveReason(s, svc)}
}

// Repin plans the next writes that change the pins of some services from one node to another, and reports whether
// there were any. A control loop calls it until there are none.
//
// The change is not an update, which would replace the rollback target and could fail and roll back. The spec and
// the previous spec get the new pin and keep their versions. The tasks with the former pin stop for the given reason, and
// the orchestrator replaces them.
func Repin(s *store.Snapshot, out collection.Writer, services []string, from, to string, reason state.Stop) bool {
	if from == "" || from == to {
		return false
	}
	for _, name := range services {
		svc, exists := s.Services.Named(name)
		if !exists {
			continue
		}
		next := model.Shallow(svc)
		next.Spec, next.PreviousSpec = moved(svc.Spec, from, to), moved(svc.PreviousSpec, from, to)
		if pin.Node(next.Spec.GetTask()) != to && pin.Node(next.PreviousSpec.GetTask()) != to {
			continue
		}
		stopped := stopTasks(s, out, svc, from, reason)
		if next.Spec != svc.Spec || next.PreviousSpec != svc.PreviousSpec {
			recordMove(s, out, svc, from, to)
			out.Update(next)
			return true
		}
		if stopped {
			return true
		}
	}
	return false
}

func recordMove(s *store.Snapshot, out collection.Writer, svc *api.Service, from, to string) {
	r := stored(s, svc.Spec)
	r.Pin = PinOf(s, svc)
	if r.Pin.GetNodeId() != from || !state.IsProject(svc.Spec) {
		return
	}
	r.Pin.NodeId = to
	r.Pin.FormerNodeIds = slices.DeleteFunc(append(r.Pin.FormerNodeIds, from), func(id string) bool { return id == to })
	_ = collection.ServiceMounts().Plan(s, out, r) // its text comes from the store, so it can be encoded
}

// stopTasks stops the tasks that are pinned to a node, and reports whether there were any.
func stopTasks(s *store.Snapshot, out collection.Writer, svc *api.Service, from string, reason state.Stop) bool {
	tasks := slices.DeleteFunc(slices.SortedFunc(s.TasksOf(svc.Id), model.ByCreation), func(t *api.Task) bool {
		isOver := !model.Wanted(t.DesiredState) || model.Terminal(t.GetStatus().GetState())
		return isOver || pin.Node(t.Spec) != from
	})
	for _, t := range tasks[:min(len(tasks), maxStoppedTasks)] {
		t = model.Shallow(t)
		state.SetStopped(t, reason)
		out.Update(t)
	}
	return len(tasks) > 0
}

// moved is [pin.Moved] for a spec, which may be nil.
func moved(spec *api.ServiceSpec, from, to string) *api.ServiceSpec {
	if task := pin.Moved(spec.GetTask(), from, to); task != spec.GetTask() {
		spec = model.Shallow(spec)
		spec.Task = task
	}
	return spec
}

// FollowData changes the pins in a revision to the nodes to which the data has since been restored or moved. A rollback
// leaves data where it is, so a service could not start with its former pin.
func FollowData(s *store.Snapshot, services []*skep.StackService) {
	claimed := slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		return !slices.ContainsFunc(services, func(o *skep.StackService) bool { return o.Spec.Annotations.Name == c.Service })
	})
	for _, service := range services {
		if former := pin.Node(service.Spec.Task); former != "" {
			service.Spec = moved(service.Spec, former, nodeFor(s, service.Spec, former, claimed))
		}
	}
}

// nodeFor returns the node for a spec that was pinned to former.
func nodeFor(s *store.Snapshot, spec *api.ServiceSpec, former string, claimed []*skep.VolumeClaim) string {
	var homes []string
	for _, c := range claimed {
		mountsIt := func(m *api.Mount) bool { return claims.Within(m.Source, c.Source) }
		mayReturn := c.NodeId == former && claims.StateOf(c).Abandoned()
		if (claims.StateOf(c).Places() || mayReturn) && slices.ContainsFunc(mountsOf(spec), mountsIt) {
			homes = append(homes, c.NodeId)
		}
	}
	current, _ := s.Services.Named(spec.Annotations.Name)
	present := PinOf(s, current)
	formerNode, _ := s.Nodes.Get(former)
	switch {
	case slices.Contains(homes, former):
		return former
	case slices.Contains(homes, present.GetNodeId()):
		return present.GetNodeId()
	case len(slices.Compact(homes)) == 1:
		return homes[0]
	case len(homes) > 0, present == nil, !state.IsProject(spec):
		return former
	case slices.Contains(present.FormerNodeIds, former), model.NodeLost(formerNode): // ports and read-only folders have no claim
		return present.NodeId
	}
	return former
}

// ProjectFolders returns the sources of the bind mounts of svc that stand for relative paths.
func ProjectFolders(s *store.Snapshot, svc *api.Service) []string {
	r := stored(s, svc.Spec)
	return slices.DeleteFunc(sourcesOf(svc.Spec), func(source string) bool {
		name := nameOf(r, source)
		if name == "" {
			return !seemsRelative(svc, source)
		}
		return path.IsAbs(name) || !path.IsAbs(source)
	})
}

// ProjectFolderAbove returns the folder of the project of svc, if the source of one of its bind mounts stands for a path
// below that. Otherwise it returns "".
func ProjectFolderAbove(s *store.Snapshot, svc *api.Service, source string) string {
	name := nameOf(stored(s, svc.Spec), source)
	if name == "" || name == "." || strings.HasPrefix(name, "~") || !filepath.IsLocal(name) {
		return ""
	}
	folder, isBelow := strings.CutSuffix(path.Clean(source), "/"+name)
	if !isBelow {
		return ""
	}
	return folder
}

// RecordedAt returns when a deploy, a move or a restore last changed the paths or the pin of svc.
func RecordedAt(s *store.Snapshot, svc *api.Service) time.Time {
	if r, exists := s.Resources.Get(state.ServiceMountsID(store.NameOf(svc))); exists {
		return r.GetMeta().GetUpdatedAt().AsTime()
	}
	return svc.GetMeta().GetCreatedAt().AsTime()
}

// LoopbackPorts returns the ports that swarmd serves for svc.
func LoopbackPorts(svc *api.Service) []state.LoopbackPort {
	ports, _ := state.LoopbackPorts(svc.GetSpec().GetTask()) // a stored spec is valid
	return ports
}

// OnHostNetwork reports whether svc can reach the loopback ports of its node.
func OnHostNetwork(s *store.Snapshot, svc *api.Service) bool {
	return slices.ContainsFunc(svc.GetSpec().GetTask().GetNetworks(), func(a *api.NetworkAttachmentConfig) bool {
		network, exists := s.Networks.Get(a.Target)
		return exists && store.NameOf(network) == "host"
	})
}

// WithNetworkPartners appends to the names of some services those that share a network with them by network_mode, and so
// must be on the same node.
func WithNetworkPartners(s *store.Snapshot, services []string) []string {
	shared := map[string]bool{}
	for _, name := range services {
		if svc, exists := s.Services.Named(name); exists {
			shared[state.NetworkGroup(svc.Spec)] = true
		}
	}
	all := slices.Clone(services)
	for svc := range s.Services.All() {
		follows := !model.IsGlobal(svc.Spec) && !state.IsOneOff(svc.Spec)
		if follows && shared[state.NetworkGroup(svc.Spec)] && !slices.Contains(all, store.NameOf(svc)) {
			all = append(all, store.NameOf(svc))
		}
	}
	return all
}
