package plugin

import (
	"github.com/container-storage-interface/spec/lib/go/csi"

	"skep/api"
)

// capability converts an access mode to a CSI volume capability.
func capability(m *api.VolumeAccessMode) *csi.VolumeCapability {
	c := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode(m)}}
	if m.GetBlock() != nil {
		c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	} else {
		c.AccessType = &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{
			FsType: m.GetMount().GetFsType(), MountFlags: m.GetMount().GetMountFlags(),
		}}
	}
	return c
}

// mode converts scope and sharing. These CSI modes do not count writers within a node.
func mode(m *api.VolumeAccessMode) csi.VolumeCapability_AccessMode_Mode {
	single := m.GetScope() == api.VolumeAccessMode_SINGLE_NODE
	switch sharing := m.GetSharing(); {
	case single && sharing == api.VolumeAccessMode_READ_ONLY:
		return csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY
	case single, sharing == api.VolumeAccessMode_NONE: // a single task implies a single node
		return csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	case sharing == api.VolumeAccessMode_READ_ONLY:
		return csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	case sharing == api.VolumeAccessMode_ONE_WRITER:
		return csi.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER
	}
	return csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
}

func readOnly(m *api.VolumeAccessMode) bool { return m.GetSharing() == api.VolumeAccessMode_READ_ONLY }

func csiTopologies(topology []*api.Topology) []*csi.Topology {
	var out []*csi.Topology
	for _, p := range topology {
		out = append(out, &csi.Topology{Segments: p.GetSegments()})
	}
	return out
}
