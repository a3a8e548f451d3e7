package apply

import (
	"context"
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/project/compose"
	"skep/internal/project/placement"
	"skep/internal/service/pin"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/model/swarmname"
	"skep/store"
)

// This file decides which of a project's missing folders a deploy creates. A typo or a disk that is not mounted must
// not start a service on an empty folder.

// MissingFolder is the source of a bind mount that no node which can run its service has.
type MissingFolder struct {
	Service string
	Mount   *api.Mount
	// Node is nil if several nodes could be meant.
	Node *api.Node
	// Obstacle says why the deploy does not create the folder, and is empty if it does.
	Obstacle string
	// IsOnInactiveNode means that a node which is drained or paused has the folder, so an empty one would be wrong.
	IsOnInactiveNode bool
}

// DecideMissingFolders sets MissingFolders. It records the folders that the deploy creates in the facts of the
// services, so that the plan and every later step place a service as they would if its folder existed already.
func (r *Request) DecideMissingFolders(ctx context.Context, s *store.Snapshot) {
	restricted := rights.From(ctx).Restricted()
	for _, service := range r.Services {
		for _, m := range r.missingMounts(s, service) {
			f := MissingFolder{Service: service.Spec.Annotations.Name, Mount: m, Node: r.nodeForFolder(s, service, m)}
			f.Obstacle = folderObstacle(s, service, f, restricted)
			if holder := r.inactiveHolder(s, service, m); holder != nil {
				f.Node, f.IsOnInactiveNode = nil, true
				f.Obstacle = "node " + state.NodeName(holder) + " has it, but is not active; activate that node, or copy the folder"
			}
			r.MissingFolders = append(r.MissingFolders, f)
		}
	}
	for _, f := range r.MissingFolders {
		if f.Obstacle == "" {
			r.assumeCreated(f)
		}
	}
	// A service may read what another one writes.
	r.MissingFolders = slices.DeleteFunc(r.MissingFolders, func(f MissingFolder) bool {
		service := r.byName[f.Service]
		isNewReader := f.Mount.Readonly && !hadMountAt(s, f)
		return isNewReader && !slices.Contains(r.missingMounts(s, service), f.Mount)
	})
}

func (r *Request) missingMounts(s *store.Snapshot, service *skep.StackService) (missing []*api.Mount) {
	if !state.IsProject(service.Spec) || len(service.GetMountFacts().GetPaths()) == 0 {
		return nil
	}
	eligible := lookup.EligibleNodes(s, service.Spec.Task)
	for _, m := range lookup.MountsOf(service.Spec.Task) {
		isFolder := claims.KindOf(nil, m) == claims.Folder || lookup.MayCreateTemporary(service, m)
		if !isFolder || r.WaitsForPath(s, service, m.Source) {
			continue
		}
		if lookup.MissingOnAll(service.MountFacts, eligible, m.Source) || r.isMissingOnItsMachine(s, service, m) {
			missing = append(missing, m)
		}
	}
	return missing
}

// WaitsForPath reports whether a deployed service stays with a machine that does not lack a path. It does not matter then
// that no other machine has it, even while that one is drained or down.
func (r *Request) WaitsForPath(s *store.Snapshot, service *skep.StackService, source string) bool {
	old, isDeployed := s.Services.Named(service.Spec.Annotations.Name)
	if !isDeployed || !placement.IsSingle(service.Spec) || !lookup.MountsSource(lookup.MountsOf(old.Spec.Task), source) {
		return false
	}
	n := r.Swarm(s).MachineOf(old)
	isReleased := state.LocalDataPolicyOf(service.Spec.Annotations) == state.LocalDataMove
	if n == nil || isReleased || !model.MeetsConstraints(n, service.Spec.Task.GetPlacement()) {
		return false
	}
	return lookup.PathKind(service.MountFacts, n.Id, source) != skep.NodePath_MISSING
}

// nodeWithPath returns a node that has reported the source of a mount, or nil.
func nodeWithPath(s *store.Snapshot, service *skep.StackService, m *api.Mount) *api.Node {
	for _, p := range service.GetMountFacts().GetPaths() {
		if n, exists := s.Nodes.Get(p.NodeId); exists && p.Path == m.Source && p.Kind != skep.NodePath_MISSING {
			return n
		}
	}
	return nil
}

// inactiveHolder returns a drained or paused node that has the folder which a service is meant to use, or nil.
// If the machine of the service has lost the folder, that of another node may be an outdated copy.
func (r *Request) inactiveHolder(s *store.Snapshot, service *skep.StackService, m *api.Mount) *api.Node {
	if r.isMissingOnItsMachine(s, service, m) {
		return nil
	}
	for _, p := range service.GetMountFacts().GetPaths() {
		n, exists := s.Nodes.Get(p.NodeId)
		hasIt := exists && p.Path == m.Source && p.Kind != skep.NodePath_MISSING
		if hasIt && !isActive(n) && model.MeetsConstraints(n, service.Spec.Task.GetPlacement()) {
			return n
		}
	}
	return nil
}

// isMissingOnItsMachine reports whether the machine of a deployed single service lacks the source of a mount. What the
// other machines have or say does not matter, unless one of them has a source that the service is only now to mount.
func (r *Request) isMissingOnItsMachine(s *store.Snapshot, service *skep.StackService, m *api.Mount) bool {
	old, isDeployed := s.Services.Named(service.Spec.Annotations.Name)
	if !isDeployed || !placement.IsSingle(service.Spec) {
		return false
	}
	n := r.Swarm(s).MachineOf(old)
	if n == nil || !model.MeetsConstraints(n, service.Spec.Task.GetPlacement()) {
		return false
	}
	if nodeWithPath(s, service, m) != nil && !lookup.MountsSource(lookup.MountsOf(old.Spec.Task), m.Source) {
		return false
	}
	return lookup.PathKind(service.MountFacts, n.Id, m.Source) == skep.NodePath_MISSING
}

func (r *Request) assumeCreated(f MissingFolder) {
	for _, service := range r.Services {
		for _, p := range service.GetMountFacts().GetPaths() {
			if p.NodeId == f.Node.GetId() && path.Clean(p.Path) == path.Clean(f.Mount.Source) {
				p.Kind = p.GetProspect().GetKind()
			}
		}
	}
}

// nodeForFolder returns the one node on which a service can be meant to have a missing folder, or nil.
func (r *Request) nodeForFolder(s *store.Snapshot, service *skep.StackService, m *api.Mount) *api.Node {
	spec := service.Spec
	var candidates []*api.Node
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		hasEngine := m.Paired() || !model.RunsSwarmd(m.Engine)
		if hasEngine && model.MeetsConstraints(m.Engine, spec.Task.GetPlacement()) {
			candidates = append(candidates, m.Engine)
		}
	}
	if len(candidates) == 1 {
		return candidates[0]
	}
	if !placement.IsSingle(spec) {
		return nil
	}
	old, _ := s.Services.Named(spec.Annotations.Name)
	homes := append(dataNodes(s, spec), pin.Node(old.GetSpec().GetTask()))
	atHome := slices.DeleteFunc(slices.Clone(candidates), func(n *api.Node) bool { return !slices.Contains(homes, n.GetId()) })
	switch machines := r.chooseMachines(s); {
	case len(atHome) == 1:
		return atHome[0]
	case len(atHome) > 1:
		return nil
	case machines.IsNew && !machines.Requested() && !lookup.MissingOnAll(service.MountFacts, candidates, m.Source):
		return nil // a node that is drained or down may have the folder
	default:
		return machines.For(spec)
	}
}

// folderObstacle says why a deploy must not create a folder, or returns "".
func folderObstacle(s *store.Snapshot, service *skep.StackService, f MissingFolder, restricted bool) string {
	prospect := lookup.ProspectOf(service.MountFacts, f.Node.GetId(), f.Mount.Source)
	underCompose := composeSource(s, service.Spec, f)
	switch claim := earlierData(s, service.Spec, f); {
	case restricted:
		return "only an admin's deploy creates a folder"
	case prospect.GetObstacle() != "":
		return prospect.Obstacle
	case hadSource(s, f):
		return "the service already mounts it, so it has vanished (is its disk mounted?)"
	case hadMountAt(s, f):
		return fmt.Sprintf("the service already has a mount at %.200s", f.Mount.Target)
	case underCompose == path.Clean(f.Mount.Source):
		return "the service has mounted it under Compose (is its disk mounted, and is this the same machine?)"
	case underCompose != "":
		return fmt.Sprintf("under Compose, the service has mounted %.200s at %.200s", underCompose, f.Mount.Target)
	case claim != nil:
		return fmt.Sprintf("%s has had its data in %.200s on %s", claim.Service, claims.DataName(claim.Volume), claim.Hostname)
	case compose.MayBeFile(f.Mount.Source, f.Mount.Target):
		return "it looks like a file"
	case f.Mount.Readonly:
		return "it is mounted read-only"
	case !slices.Contains(service.CreatablePaths, path.Clean(f.Mount.Source)):
		return "its mount has create_host_path: false, or swarmctl needs an upgrade"
	case f.Node == nil:
		return "several nodes could be meant"
	case prospect == nil:
		return "the node's swarmd needs an upgrade for that, or has not answered in time"
	}
	return ""
}

func hadSource(s *store.Snapshot, f MissingFolder) bool {
	old, _ := s.Services.Named(f.Service)
	return slices.ContainsFunc(lookup.MountsOf(old.GetSpec().GetTask()), func(m *api.Mount) bool {
		return path.Clean(m.Source) == path.Clean(f.Mount.Source) && path.Clean(m.Target) == path.Clean(f.Mount.Target)
	})
}

func hadMountAt(s *store.Snapshot, f MissingFolder) bool {
	old, _ := s.Services.Named(f.Service)
	return slices.ContainsFunc(lookup.MountsOf(old.GetSpec().GetTask()), func(m *api.Mount) bool {
		return path.Clean(m.Target) == path.Clean(f.Mount.Target)
	})
}

// composeSource returns the folder or volume that a service has had at the target of f under Docker Compose, or "".
func composeSource(s *store.Snapshot, spec *api.ServiceSpec, f MissingFolder) string {
	stack := spec.Annotations.Labels[model.StackLabel]
	for _, p := range claims.NewIndex(s).ComposePredecessors(s, stack) {
		if f.Service != swarmname.OfService(stack, p.Service) {
			continue
		}
		for _, m := range p.Mounts {
			if path.Clean(m.Target) == path.Clean(f.Mount.Target) {
				return path.Clean(m.Source)
			}
		}
	}
	return ""
}

// earlierData returns a claim to the folder itself, or to data that it may replace in a service that was removed.
// The swarm does not know the targets of such a service's mounts.
func earlierData(s *store.Snapshot, spec *api.ServiceSpec, f MissingFolder) *skep.VolumeClaim {
	_, isDeployed := s.Services.Named(f.Service)
	for _, c := range claims.List(s) {
		if !claims.StateOf(c).Places() || !path.IsAbs(c.Volume) {
			continue
		}
		if claims.Within(c.Volume, f.Mount.Source) {
			return c
		}
		if isDeployed || c.Service != f.Service || lookup.MountsSource(lookup.MountsOf(spec.Task), c.Source) {
			continue
		}
		if last := mounts.LastSources(s, c); len(last) == 0 || slices.Contains(last, c.Source) {
			return c
		}
	}
	return nil
}
