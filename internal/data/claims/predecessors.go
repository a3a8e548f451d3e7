package claims

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model/swarmname"
	"skep/store"
)

// This file serves the nodes of release 0.10.0, which lack the records of imageuses.go. Such a node
// remembers only the images that Compose has run. Once the stack has gone on to another image, the old one is superseded:
// after "stack rm", it must not return to data that the newer
// one has written. The leader stores that until the node has forgotten the image, because the node may be down meanwhile.

// ComposePredecessors returns what the nodes remember of the containers of a Compose project. An entry whose image
// is superseded has only its project, service and mounts.
func (x *Index) ComposePredecessors(s *store.Snapshot, project string) (found []*skep.ComposePredecessor) {
	for n := range s.Nodes.All() {
		superseded := x.supersededOn(s, n.GetId())
		for _, p := range x.Inventory(n.GetId()).GetReport().GetComposePredecessors() {
			switch {
			case p.Project != project:
			case hasImageOf(superseded, p):
				found = append(found, &skep.ComposePredecessor{Project: p.Project, Service: p.Service, Mounts: p.Mounts})
			default:
				found = append(found, p)
			}
		}
	}
	return found
}

// NewlySuperseded returns the superseded images of a node that [RecordSuperseded] has not stored yet.
func (x *Index) NewlySuperseded(s *store.Snapshot, nodeID string) []*skep.ComposePredecessor {
	stored := x.Inventory(nodeID).GetSuperseded()
	return slices.DeleteFunc(x.supersededOn(s, nodeID), func(p *skep.ComposePredecessor) bool { return hasImageOf(stored, p) })
}

// RecordSuperseded stores that the images of some predecessors on a node are superseded.
func RecordSuperseded(tx *store.Tx, nodeID string, predecessors []*skep.ComposePredecessor) error {
	return editInventory(tx, nodeID, func(i *skep.NodeInventory) {
		for _, p := range predecessors {
			i.Superseded = append(i.Superseded, &skep.ComposePredecessor{Project: p.Project, Service: p.Service, Digests: p.Digests})
		}
	})
}

// supersededOn returns the predecessors in the report of a node whose images are superseded.
func (x *Index) supersededOn(s *store.Snapshot, nodeID string) (superseded []*skep.ComposePredecessor) {
	stored := x.Inventory(nodeID)
	predecessors := stored.GetReport().GetComposePredecessors()
	if len(predecessors) == 0 {
		return nil
	}
	byStack := map[string][]*api.Service{}
	for svc := range s.Services.All() {
		if _, onlyPulls := svc.GetSpec().GetAnnotations().GetLabels()[state.HeldLabel]; !onlyPulls {
			byStack[StackOf(svc)] = append(byStack[StackOf(svc)], svc)
		}
	}
	for _, p := range predecessors {
		services := byStack[p.Project]
		if stack, isOutside := strings.CutSuffix(p.Project, OutsideSuffix); isOutside {
			services = slices.Concat(services, byStack[stack])
		}
		hasGoneOn := slices.ContainsFunc(services, func(svc *api.Service) bool { return x.supersedes(svc, p) })
		if len(p.Digests) > 0 && (hasGoneOn || hasImageOf(stored.Superseded, p)) {
			superseded = append(superseded, p)
		}
	}
	return superseded
}

// supersedes reports whether svc has replaced the image of p with another image. If both have the same service key, any
// other digest counts. Another service of the project counts if it has the tag of p with a digest that Compose never
// ran, because services with the same tag share an image.
func (x *Index) supersedes(svc *api.Service, p *skep.ComposePredecessor) bool {
	tag, digest, _ := strings.Cut(svc.GetSpec().GetTask().GetContainer().GetImage(), "@")
	if hasKeyOf(svc, p) {
		return !slices.Contains(p.Digests, digest)
	}
	return StackOf(svc) == p.Project && tag == p.Tag && !x.ranUnderCompose(svc, digest)
}

// ranUnderCompose reports whether any node remembers that the project of svc has run the image with that digest, or that
// svc has run it outside the project.
func (x *Index) ranUnderCompose(svc *api.Service, digest string) bool {
	stack := StackOf(svc)
	for _, i := range x.inventories {
		for _, p := range i.GetReport().GetComposePredecessors() {
			isOwnOutside := p.Project == stack+OutsideSuffix && hasKeyOf(svc, p)
			if (p.Project == stack || isOwnOutside) && slices.Contains(p.Digests, digest) {
				return true
			}
		}
	}
	return false
}

// hasKeyOf reports whether svc has the same key in its stack as p has in its project.
func hasKeyOf(svc *api.Service, p *skep.ComposePredecessor) bool {
	return store.NameOf(svc) == swarmname.OfService(StackOf(svc), p.Service)
}

// hasImageOf reports whether a list has the service of p with the same image.
func hasImageOf(list []*skep.ComposePredecessor, p *skep.ComposePredecessor) bool {
	return slices.ContainsFunc(list, func(other *skep.ComposePredecessor) bool {
		return other.Project == p.Project && other.Service == p.Service && slices.Equal(other.Digests, p.Digests)
	})
}
