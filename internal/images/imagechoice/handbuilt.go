package imagechoice

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/model"
)

// A hand-built tag names an image that was built or loaded on a node. 'up' ships it like a build, so that a restart, an
// undo and a move have the same image. A tag can outlast its use: other machines keep older builds, and a pull by digest
// leaves the tag alone. So only the node that has supplied the deployed image is always followed, and any other tag counts
// if it was set after that image was chosen.

func (s situation) hasHandBuiltTag() bool { return s.handBuiltTag() != nil }

func (s situation) handBuiltImage() pick { return pick{image: s.tag, onNode: s.handBuiltTag()} }

// handBuiltTag returns the hand-built tag whose image the service gets, or nil.
func (s situation) handBuiltTag() *skep.NodeTag {
	if s.asks() || s.isIdleBesideHolder() {
		return nil
	}
	var candidates []*skep.NodeTag
	if pinned := s.pinnedImage(); pinned != nil {
		candidates = where(s.handBuiltTags(), func(t *skep.NodeTag) bool {
			return t.NodeId == pinned.BuiltOn || t.TaggedAt.AsTime().After(pinned.ChosenAt.AsTime())
		})
	} else {
		candidates = s.firstHandBuiltTags()
	}
	if len(candidates) == 0 {
		return nil
	}
	return slices.MaxFunc(candidates, func(a, b *skep.NodeTag) int { return a.TaggedAt.AsTime().Compare(b.TaggedAt.AsTime()) })
}

// firstHandBuiltTags returns the candidates of a service whose tag the stack has not pinned.
func (s situation) firstHandBuiltTags() []*skep.NodeTag {
	last := s.lastRun()
	if last.rival != nil || s.mayLiveOnSilentNode() || !s.canShareOneImage() {
		return nil
	}
	tags := where(s.handBuiltTags(), func(t *skep.NodeTag) bool { return !s.hasPullRunSince(t) })
	// As under Compose, the machine of the service decides. A shipped image may have come from another one.
	if own := s.tagAtHome(); own != nil && !state.IsShipped(last.use.GetRepository()) {
		return where(tags, func(t *skep.NodeTag) bool { return t == own })
	}
	return tags
}

// mayLiveOnSilentNode reports whether the machine of the service may be one that has not said what the tag names there.
// The build of another machine could be older than its data.
func (s situation) mayLiveOnSilentNode() bool {
	isSilent := func(id string) bool {
		return !slices.ContainsFunc(s.History.GetTags(), func(t *skep.NodeTag) bool { return t.NodeId == id && t.Tag == s.tag })
	}
	if home := s.home(); home != "" {
		return isSilent(home)
	}
	return s.runsBareTag() && slices.ContainsFunc(s.Nodes, func(n *api.Node) bool {
		return isSilent(n.GetId()) && model.MeetsConstraints(n, s.Spec.GetTask().GetPlacement())
	})
}

// hasPullRunSince reports whether another, pulled image of the tag has begun to run on the service's data since t was set.
func (s situation) hasPullRunSince(t *skep.NodeTag) bool {
	use := s.lastRun().use
	isOtherPull := s.canRunAgain(use) && !slices.Contains(use.Digests, t.ImageId)
	return isOtherPull && use.Since.AsTime().After(t.TaggedAt.AsTime())
}

// canShareOneImage reports whether one shipped image can replace the tags of all nodes that may run the service.
func (s situation) canShareOneImage() bool {
	if placement.IsSingle(s.Spec) {
		return true
	}
	tags := s.nodeTags()
	present := where(tags, func(t *skep.NodeTag) bool { return !t.Absent })
	isExcluded := func(t *skep.NodeTag) bool {
		return t.ImageId == "" || s.architectureOf(t.NodeId) != s.architectureOf(present[0].NodeId)
	}
	return len(tags) > 0 && !slices.ContainsFunc(present, isExcluded)
}

// handBuiltTags returns the hand-built tags of the nodes that suit the service.
func (s situation) handBuiltTags() []*skep.NodeTag {
	home := s.home()
	return where(s.presentTags(), func(t *skep.NodeTag) bool {
		hasOtherArchitecture := home != "" && s.architectureOf(t.NodeId) != s.architectureOf(home)
		return s.isHandBuilt(t) && !hasOtherArchitecture && model.MeetsConstraints(s.node(t.NodeId), s.Spec.GetTask().GetPlacement())
	})
}

// isHandBuilt relies on the registry where the engine cannot tell. No answer means a pull, which upgrades nothing.
func (s situation) isHandBuilt(t *skep.NodeTag) bool {
	if t.MayBeLocal {
		return s.Lookups[s.tag+"@"+t.ImageId].Missing
	}
	return t.ImageId != "" && len(t.Digests) == 0
}

// unconfirmedImages returns the images that the nodes may have built or pulled, apart from the deployed one.
func (s situation) unconfirmedImages() (images []string) {
	if s.asks() {
		return nil
	}
	for _, t := range s.presentTags() {
		if t.MayBeLocal && t.ImageId != "" && t.ImageId != digestFor(s.deployed, s.tag) {
			images = append(images, s.tag+"@"+t.ImageId)
		}
	}
	return images
}

// pinnedImage describes the image to which the service, or else another one, has pinned the tag. It is nil if there is none.
func (s situation) pinnedImage() *skep.DeployedImage {
	spec := s.deployed
	if !s.isDeployedWithTag() {
		spec = s.holder()
	} else if s.runsBareTag() {
		return nil
	}
	for _, d := range s.History.GetDeployed() {
		if d.Service == spec.GetAnnotations().GetName() {
			return d
		}
	}
	return nil
}

// unusedTag returns the tag on the machine of a deployed service, if the user may expect a deploy to follow it.
func (s situation) unusedTag() *UnusedTag {
	t, pinned := s.tagAtHome(), s.pinnedImage()
	if t.GetImageId() == "" || pinned == nil || !s.isDeployedWithTag() {
		return nil
	}
	isHandBuilt := s.isHandBuilt(t)
	if !isHandBuilt && pinned.BuiltOn == "" { // 'docker compose pull' upgrades nothing
		return nil
	}
	return &UnusedTag{NodeTag: t, IsHandBuilt: isHandBuilt}
}

// home returns the ID of the node that has last run the service, or else of one that has its data, or "".
func (s situation) home() string {
	if use := s.lastRun().use; use != nil {
		return use.NodeId
	}
	if nodes := s.nodesWithData(); len(nodes) > 0 {
		return nodes[0]
	}
	return ""
}

func (s situation) tagAtHome() *skep.NodeTag {
	home := s.home()
	for _, t := range s.presentTags() {
		if t.NodeId == home {
			return t
		}
	}
	return nil
}

// node returns nil for an unknown ID.
func (s situation) node(id string) *api.Node {
	if i := slices.IndexFunc(s.Nodes, func(n *api.Node) bool { return n.GetId() == id }); i >= 0 {
		return s.Nodes[i]
	}
	return nil
}

func (s situation) architectureOf(nodeID string) string {
	return model.Architecture(s.node(nodeID).GetDescription().GetPlatform().GetArchitecture())
}
