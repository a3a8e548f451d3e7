package model

import (
	"cmp"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// VolumeMount is a volume of the cluster that a task asks for.
type VolumeMount struct {
	// Source is the name of a volume, or "group:NAME" for one of a group.
	Source string
	// Target tells the mounts of a task apart: a path in a container, a name for a process.
	Target   string
	ReadOnly bool
}

const groupPrefix = "group:"

// Group returns the group that the volume is to be of; not ok if the source names the volume itself.
func (m VolumeMount) Group() (group string, ok bool) { return strings.CutPrefix(m.Source, groupPrefix) }

// GroupSource is what a mount calls any volume of a group.
func GroupSource(group string) string { return groupPrefix + group }

// VolumeMounts lists the volumes of the cluster that a task asks for. Those of a process that cannot be
// decoded are none: it will never run.
func VolumeMounts(spec *api.TaskSpec) []VolumeMount {
	var mounts []VolumeMount
	for _, m := range spec.GetContainer().GetMounts() {
		if m.GetType() == api.Mount_CLUSTER {
			mounts = append(mounts, VolumeMount{m.GetSource(), m.GetTarget(), m.GetReadonly()})
		}
	}
	process, _ := Process(spec)
	for _, m := range process.GetVolumes() {
		mounts = append(mounts, VolumeMount{m.GetSource(), targetOf(m), m.GetReadonly()})
	}
	return mounts
}

// targetOf is what a process calls a volume.
func targetOf(m *skep.VolumeMount) string {
	return cmp.Or(m.GetTarget(), strings.TrimPrefix(m.GetSource(), groupPrefix))
}

// UsesVolume reports whether t, which is in state s, was given a volume and may still have it.
func UsesVolume(t *api.Task, s api.TaskState, volumeID string) bool {
	if !HoldsResources(s) {
		return false
	}
	for _, v := range t.GetVolumes() {
		if v.GetId() == volumeID {
			return true
		}
	}
	return false
}

// NodeLost reports whether nobody can tell what happens on a node, as it is down or gone.
func NodeLost(n *api.Node) bool {
	return n == nil || n.GetStatus().GetState() == api.NodeStatus_DOWN
}

// Exclusive reports whether a volume can be published to one node at a time.
func Exclusive(v *api.Volume) bool {
	m := v.GetSpec().GetAccessMode()
	return m.GetScope() == api.VolumeAccessMode_SINGLE_NODE || m.GetSharing() == api.VolumeAccessMode_NONE
}

// PublishedTo returns how far a volume is on its way to a node, or back; nil if it has nothing to do with it.
func PublishedTo(v *api.Volume, nodeID string) *api.VolumePublishStatus {
	for _, p := range v.GetPublishStatus() {
		if p.GetNodeId() == nodeID {
			return p
		}
	}
	return nil
}

// WithPublished returns a copy of v with p in the place of what it has for the node; nil takes that away.
func WithPublished(v *api.Volume, nodeID string, p *api.VolumePublishStatus) *api.Volume {
	next := Shallow(v)
	next.PublishStatus = make([]*api.VolumePublishStatus, 0, len(v.GetPublishStatus())+1)
	for _, other := range v.GetPublishStatus() {
		if other.GetNodeId() != nodeID {
			next.PublishStatus = append(next.PublishStatus, other)
		} else if p != nil {
			next.PublishStatus = append(next.PublishStatus, p)
			p = nil
		}
	}
	if p != nil {
		next.PublishStatus = append(next.PublishStatus, p)
	}
	return next
}

// CSINodeIDKey is the key in a volume's publish context that holds the driver's own name for the node. It is for
// managers, and no part of what the driver is told.
const CSINodeIDKey = "skep.csi.node-id"

// DriverOn returns what a storage driver says of a node, nil if it does not run there.
func DriverOn(n *api.Node, driver string) *api.NodeCSIInfo {
	for _, info := range n.GetDescription().GetCsiInfo() {
		if info.GetPluginName() == driver {
			return info
		}
	}
	return nil
}
