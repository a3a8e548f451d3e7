package convert

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/volume"

	"skep/api"
	"skep/model"
)

var (
	volumeAvailabilities = enum[api.VolumeSpec_VolumeAvailability, volume.Availability]{
		api.VolumeSpec_ACTIVE: volume.AvailabilityActive,
		api.VolumeSpec_PAUSE:  volume.AvailabilityPause,
		api.VolumeSpec_DRAIN:  volume.AvailabilityDrain,
	}
	volumeScopes = enum[api.VolumeAccessMode_Scope, volume.Scope]{
		api.VolumeAccessMode_SINGLE_NODE: volume.ScopeSingleNode,
		api.VolumeAccessMode_MULTI_NODE:  volume.ScopeMultiNode,
	}
	sharingModes = enum[api.VolumeAccessMode_Sharing, volume.SharingMode]{
		api.VolumeAccessMode_NONE:       volume.SharingNone,
		api.VolumeAccessMode_READ_ONLY:  volume.SharingReadOnly,
		api.VolumeAccessMode_ONE_WRITER: volume.SharingOneWriter,
		api.VolumeAccessMode_ALL:        volume.SharingAll,
	}
	publishStates = enum[api.VolumePublishStatus_State, volume.PublishState]{
		api.VolumePublishStatus_PENDING_PUBLISH:        volume.StatePending,
		api.VolumePublishStatus_PUBLISHED:              volume.StatePublished,
		api.VolumePublishStatus_PENDING_NODE_UNPUBLISH: volume.StatePendingNodeUnpublish,
		api.VolumePublishStatus_PENDING_UNPUBLISH:      volume.StatePendingUnpublish,
	}
)

// Volume returns the Docker form of a cluster volume.
func Volume(v *api.Volume) volume.Volume {
	spec := v.GetSpec()
	cluster := &volume.ClusterVolume{
		ID:   v.GetId(),
		Meta: meta(v.GetMeta()),
		Spec: volumeSpec(spec),
		PublishStatus: each(v.GetPublishStatus(), func(s *api.VolumePublishStatus) *volume.PublishStatus {
			return &volume.PublishStatus{NodeID: s.NodeId, State: publishStates[s.State], PublishContext: s.PublishContext}
		}),
	}
	// An entry without a node tracks the creation of the volume itself.
	cluster.PublishStatus = slices.DeleteFunc(cluster.PublishStatus, func(s *volume.PublishStatus) bool { return s.NodeID == "" })
	if i := v.GetVolumeInfo(); i != nil {
		cluster.Info = &volume.Info{
			CapacityBytes:      i.CapacityBytes,
			VolumeContext:      i.VolumeContext,
			VolumeID:           i.VolumeId,
			AccessibleTopology: each(i.AccessibleTopology, topology),
		}
	}
	return volume.Volume{
		ClusterVolume: cluster,
		CreatedAt:     cluster.CreatedAt.Format(time.RFC3339),
		Driver:        spec.GetDriver().GetName(),
		Labels:        spec.GetAnnotations().GetLabels(),
		Name:          spec.GetAnnotations().GetName(),
		Options:       spec.GetDriver().GetOptions(),
		Scope:         "global",
	}
}

func volumeSpec(s *api.VolumeSpec) volume.ClusterVolumeSpec {
	out := volume.ClusterVolumeSpec{
		Group:        s.GetGroup(),
		Availability: volumeAvailabilities[s.GetAvailability()],
		Secrets:      each(s.GetSecrets(), func(v *api.VolumeSecret) volume.Secret { return volume.Secret{Key: v.Key, Secret: v.Secret} }),
	}
	if m := s.GetAccessMode(); m != nil {
		out.AccessMode = &volume.AccessMode{Scope: volumeScopes[m.Scope], Sharing: sharingModes[m.Sharing]}
		if m.GetBlock() != nil {
			out.AccessMode.BlockVolume = &volume.TypeBlock{}
		}
		if v := m.GetMount(); v != nil {
			out.AccessMode.MountVolume = &volume.TypeMount{FsType: v.FsType, MountFlags: v.MountFlags}
		}
	}
	if t := s.GetAccessibilityRequirements(); t != nil {
		out.AccessibilityRequirements = &volume.TopologyRequirement{Requisite: each(t.Requisite, topology), Preferred: each(t.Preferred, topology)}
	}
	if c := s.GetCapacityRange(); c != nil {
		out.CapacityRange = &volume.CapacityRange{RequiredBytes: c.RequiredBytes, LimitBytes: c.LimitBytes}
	}
	return out
}

// ParseVolumeSpec converts a request to create a cluster volume. The caller resolves secret names
// to IDs.
func ParseVolumeSpec(r volume.CreateRequest) (*api.VolumeSpec, error) {
	var p parser
	s := valueOr(r.ClusterVolumeSpec, volume.ClusterVolumeSpec{})
	out := &api.VolumeSpec{
		Annotations:  &api.Annotations{Name: r.Name, Labels: r.Labels},
		Driver:       &api.Driver{Name: r.Driver, Options: r.DriverOpts},
		Group:        s.Group,
		AccessMode:   p.accessMode(s.AccessMode),
		Availability: volumeAvailabilities.parse(&p, "Availability", s.Availability),
		Secrets:      each(s.Secrets, func(v volume.Secret) *api.VolumeSecret { return &api.VolumeSecret{Key: v.Key, Secret: v.Secret} }),
	}
	if t := s.AccessibilityRequirements; t != nil {
		out.AccessibilityRequirements = &api.TopologyRequirement{Requisite: each(t.Requisite, parseTopology), Preferred: each(t.Preferred, parseTopology)}
	}
	if c := s.CapacityRange; c != nil {
		out.CapacityRange = &api.CapacityRange{RequiredBytes: c.RequiredBytes, LimitBytes: c.LimitBytes}
	}
	return out, p.err
}

// ParseVolumeUpdate returns old with the availability of s, the only field that Docker updates.
func ParseVolumeUpdate(old *api.VolumeSpec, s volume.ClusterVolumeSpec) (*api.VolumeSpec, error) {
	var p parser
	out := model.Shallow(old)
	if s.Availability != "" {
		out.Availability = volumeAvailabilities.parse(&p, "Availability", s.Availability)
	}
	return out, p.err
}

func (p *parser) accessMode(m *volume.AccessMode) *api.VolumeAccessMode {
	if m == nil {
		return nil
	}
	out := &api.VolumeAccessMode{Scope: volumeScopes.parse(p, "Scope", m.Scope), Sharing: sharingModes.parse(p, "Sharing", m.Sharing)}
	switch v := m.MountVolume; {
	case v != nil && m.BlockVolume != nil:
		p.fail("invalid AccessMode: set either MountVolume or BlockVolume")
	case v != nil:
		out.AccessType = &api.VolumeAccessMode_Mount{Mount: &api.VolumeAccessMode_MountVolume{FsType: v.FsType, MountFlags: v.MountFlags}}
	case m.BlockVolume != nil:
		out.AccessType = &api.VolumeAccessMode_Block{Block: &api.VolumeAccessMode_BlockVolume{}}
	}
	return out
}

func topology(t *api.Topology) volume.Topology { return volume.Topology{Segments: t.Segments} }

func parseTopology(t volume.Topology) *api.Topology { return &api.Topology{Segments: t.Segments} }
