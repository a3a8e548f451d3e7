package claims

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/store"
)

// ImageUsesOn returns the image uses in a node's report, with NodeId set. An image use says which image last ran on some
// data, or which image belongs to data that was restored from a backup. The second kind is omitted if the data is now
// claimed only on other nodes. For the given Compose projects, the result includes what the node stored under release
// 0.10.0.
func (x *Index) ImageUsesOn(s *store.Snapshot, nodeID string, report *skep.VolumeReport, projects ...string) (uses []*skep.ImageUse) {
	for _, reported := range report.GetImageUses() {
		if reported.Restored && x.isOnlyElsewhere(s, nodeID, reported.Sources) {
			continue
		}
		use := proto.CloneOf(reported)
		use.NodeId = nodeID
		uses = append(uses, use)
	}
	superseded := x.supersededOn(s, nodeID)
	for _, p := range x.Inventory(nodeID).GetReport().GetComposePredecessors() {
		isRecorded := slices.ContainsFunc(uses, func(u *skep.ImageUse) bool { return u.Compose && u.Project == p.Project && u.Service == p.Service })
		if slices.Contains(projects, p.Project) && len(p.Digests) > 0 && !isRecorded && !hasImageOf(superseded, p) {
			use := UseOf(p)
			use.NodeId = nodeID
			uses = append(uses, use)
		}
	}
	return uses
}

// isOnlyElsewhere reports whether the swarm has claims to one of some sources, and only on other nodes.
func (x *Index) isOnlyElsewhere(s *store.Snapshot, nodeID string, sources []string) bool {
	var nodes []string
	for _, c := range x.all() {
		if n := x.nodeOf(s, c); n != nil && slices.Contains(sources, c.Volume) {
			nodes = append(nodes, n.GetId())
		}
	}
	return len(nodes) > 0 && !slices.Contains(nodes, nodeID)
}

// UseOf returns what a node of release 0.10.0 remembers of a Compose container as a use.
func UseOf(p *skep.ComposePredecessor) *skep.ImageUse {
	use := &skep.ImageUse{Project: p.Project, Service: p.Service, Compose: true, Tag: p.Tag, Digests: p.Digests, MayBeLocal: true}
	for _, m := range p.Mounts {
		use.Sources = append(use.Sources, m.Source)
	}
	return use
}
