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
	return s.commonDigest(where(s.nodeTags(), func(t *skep.NodeTag) bool { return !t.Absent }))
}

// digestAtData returns the digest by which the nodes with data of the tag's services have pulled it, or "". It is "" too
// if a record knows of that data, because Skep pulls by digest, and the tag may then be older.
func (s situation) digestAtData() string {
	var nodes []string
	for _, other := range s.situations() {
		if other.tag == s.tag && other.hasNoRecord() {
			nodes = append(nodes, other.nodesWithData()...)
		}
	}
	return s.commonDigest(where(s.presentTags(), func(t *skep.NodeTag) bool { return slices.Contains(nodes, t.NodeId) }))
}

func (s situation) hasNoRecord() bool {
	knowsData := func(u *skep.ImageUse) bool {
		isOtherProgram := u.Tag != "" && repositoryOf(u.Tag) != repositoryOf(s.tag)
		return len(s.dataOf(u)) > 0 && !isOtherProgram
	}
	return s.deployed == nil && !slices.ContainsFunc(s.History.GetUses(), knowsData)
}

// nodesWithData returns the IDs of the nodes that have a volume or a folder of the service.
func (s situation) nodesWithData() (ids []string) {
	for _, found := range s.History.GetSources() {
		if slices.Contains(s.data, found.Source) {
			ids = append(ids, found.NodeId)
		}
	}
	return ids
}

// commonDigest returns a digest by which all the tags were pulled, or "".
func (s situation) commonDigest(tags []*skep.NodeTag) string {
	if len(tags) == 0 {
		return ""
	}
	for _, digest := range s.pulledDigests(tags[0]) {
		if !slices.ContainsFunc(tags, func(t *skep.NodeTag) bool { return !slices.Contains(s.pulledDigests(t), digest) }) {
			return digest
		}
	}
	return ""
}

func (s situation) pulledDigests(t *skep.NodeTag) []string {
	if t.MayBeLocal && t.ImageId != "" && !s.isHandBuilt(t) {
		return []string{t.ImageId}
	}
	return t.Digests
}

// presentTags returns the tag of each node that has it.
func (s situation) presentTags() []*skep.NodeTag {
	return where(s.History.GetTags(), func(t *skep.NodeTag) bool { return t.Tag == s.tag && !t.Absent })
}

// mustPull reports whether no node has the tag. Even 'up --pull never' then asks the registry, because a node will pull.
func (s situation) mustPull() bool {
	tags := s.nodeTags()
	return len(tags) > 0 && !slices.ContainsFunc(tags, func(t *skep.NodeTag) bool { return !t.Absent })
}

// isBuiltOnNode reports whether a node has an image with the tag that it has not pulled.
func (s situation) isBuiltOnNode() bool {
	return slices.ContainsFunc(s.presentTags(), func(t *skep.NodeTag) bool { return len(s.pulledDigests(t)) == 0 })
}
