package imagechoice

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// nodeTags returns what the tag names on each node that could run the service. It is empty if one of those has not said.
func (s situation) nodeTags() (tags []*skep.NodeTag) {
	reported := s.History.GetTags()
	for _, n := range s.Nodes {
		if !s.mayRunOn(n) {
			continue
		}
		i := slices.IndexFunc(reported, func(t *skep.NodeTag) bool { return t.NodeId == n.GetId() && t.Tag == s.tag })
		if i < 0 {
			return nil
		}
		tags = append(tags, reported[i])
	}
	return tags
}

func (s situation) mayRunOn(n *api.Node) bool {
	isActive := !model.NodeLost(n) && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
	return isActive && model.MeetsConstraints(n, s.Spec.GetTask().GetPlacement())
}

// nodeDigest returns the digest by which every node that has the tag has pulled it, or "". With any other digest, a node
// that can run the tag today could be left without its image.
func (s situation) nodeDigest() string {
	present := where(s.nodeTags(), func(t *skep.NodeTag) bool { return !t.Absent })
	if len(present) == 0 {
		return ""
	}
	for _, digest := range present[0].Digests {
		if !slices.ContainsFunc(present, func(t *skep.NodeTag) bool { return !slices.Contains(t.Digests, digest) }) {
			return digest
		}
	}
	return ""
}

// mustPull reports whether no node has the tag. Even 'up --pull never' then asks the registry, because a node will pull.
func (s situation) mustPull() bool {
	tags := s.nodeTags()
	return len(tags) > 0 && !slices.ContainsFunc(tags, func(t *skep.NodeTag) bool { return !t.Absent })
}

// isBuiltOnNode reports whether a node has an image with the tag that it has not pulled.
func (s situation) isBuiltOnNode() bool {
	return slices.ContainsFunc(s.History.GetTags(), func(t *skep.NodeTag) bool { return t.Tag == s.tag && !t.Absent && len(t.Digests) == 0 })
}
