package assignments

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/store"
)

// volume tracks a cluster volume on the node.
type volume struct {
	assignment   *api.VolumeAssignment
	unpublishing bool                  // the node must unpublish it and report back
	gone         bool                  // no longer associated with the node
	sent         *api.VolumeAssignment // the worker's version, or nil
	removalSent  bool
	changed      bool
}

// secretsOf calls yield for each secret that a volume's driver needs on the node.
func (v *volume) secretsOf(yield func(dependency)) {
	if v.unpublishing || v.gone {
		return
	}
	for _, secret := range v.assignment.GetSecrets() {
		yield(dependency{store.KindSecret, secret.GetSecret()})
	}
}

// putVolume stores a volume, or removes it if v is nil.
func (s *Set) putVolume(id string, v *api.Volume) {
	cur := &volume{gone: true}
	if p := model.PublishedTo(v, s.node); p != nil {
		switch p.GetState() {
		case api.VolumePublishStatus_PUBLISHED:
			cur = &volume{assignment: assignmentOf(v, p)}
		case api.VolumePublishStatus_PENDING_NODE_UNPUBLISH:
			cur = &volume{assignment: assignmentOf(v, p), unpublishing: true}
		}
	}
	prev := s.volumes[id]
	if prev == nil && cur.gone {
		return
	}
	if prev != nil {
		cur.sent, cur.removalSent, cur.changed = prev.sent, prev.removalSent && cur.unpublishing, prev.changed
		if cur.gone {
			cur.assignment = prev.assignment
		}
	}
	if s.volumes == nil {
		s.volumes = make(map[string]*volume)
	}
	s.volumes[id] = cur
	cur.secretsOf(s.ref)
	if prev != nil {
		prev.secretsOf(s.unref)
	}
	if !cur.changed {
		cur.changed = true
		s.changedVolumes = append(s.changedVolumes, id)
	}
}

// loadVolumes replaces the set's volumes with those in snapshot.
func (s *Set) loadVolumes(snapshot *store.Snapshot) {
	var present map[string]bool // most nodes have none
	for v := range snapshot.VolumesOn(s.node) {
		if present == nil {
			present = make(map[string]bool)
		}
		present[v.GetId()] = true
		s.putVolume(v.GetId(), v)
	}
	for _, id := range slices.Sorted(maps.Keys(s.volumes)) {
		if !present[id] {
			s.putVolume(id, nil)
		}
	}
}

// volumeChanges returns the pending volume updates and removals.
func (s *Set) volumeChanges() (changes, removals []*api.AssignmentChange) {
	for _, id := range s.changedVolumes {
		v := s.volumes[id]
		v.changed = false
		switch {
		case v.unpublishing && !v.removalSent, v.gone && v.sent != nil:
			removals = append(removals, volumeChange(v.assignment, api.AssignmentChange_REMOVE))
			v.sent, v.removalSent = nil, true
		case !v.unpublishing && !v.gone && !proto.Equal(v.sent, v.assignment):
			changes = append(changes, volumeChange(v.assignment, api.AssignmentChange_UPDATE))
			v.sent = v.assignment
		}
		if v.gone {
			delete(s.volumes, id)
		}
	}
	s.changedVolumes = s.changedVolumes[:0]
	return changes, removals
}

// volumesDigest returns the digest of the volumes. settled is false if a removal must be sent.
func (s *Set) volumesDigest(hasher *model.AssignmentHasher) (sum model.AssignmentDigest, settled bool) {
	for _, v := range s.volumes {
		if v.unpublishing {
			return sum, false
		}
		sum = sum.Plus(hasher.Volume(v.assignment))
	}
	return sum, true
}

func volumeChange(v *api.VolumeAssignment, action api.AssignmentChange_AssignmentAction) *api.AssignmentChange {
	return &api.AssignmentChange{Assignment: &api.Assignment{Item: &api.Assignment_Volume{Volume: v}}, Action: action}
}

// assignmentOf returns the assignment of v for the node of p.
func assignmentOf(v *api.Volume, p *api.VolumePublishStatus) *api.VolumeAssignment {
	publishContext := maps.Clone(p.GetPublishContext())
	delete(publishContext, model.CSINodeIDKey)
	return &api.VolumeAssignment{
		Id:             v.GetId(),
		VolumeId:       v.GetVolumeInfo().GetVolumeId(),
		Driver:         v.GetSpec().GetDriver(),
		VolumeContext:  v.GetVolumeInfo().GetVolumeContext(),
		PublishContext: publishContext,
		AccessMode:     v.GetSpec().GetAccessMode(),
		Secrets:        v.GetSpec().GetSecrets(),
	}
}
