package model

import (
	"cmp"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// VolumeMount is a task's request for a cluster volume.
type VolumeMount struct {
	// Source is the name of a volume, or "group:NAME" for one of a group.
	Source string
	// Target is unique within a task: a path for a container, or a name for a process.
	Target   string
	ReadOnly bool
}

const groupPrefix = "group:"

// Group returns the requested volume group, and false if Source names a single volume.
func (m VolumeMount) Group() (group string, ok bool) { return strings.CutPrefix(m.Source, groupPrefix) }

// GroupSource returns the mount source that selects any volume in group.
func GroupSource(group string) string { return groupPrefix + group }

// VolumeMounts returns the cluster volumes that spec requests. An undecodable process spec yields
// none, since it cannot run.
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

// targetOf returns m's target, which defaults to the volume or group name.
func targetOf(m *skep.VolumeMount) string {
	return cmp.Or(m.GetTarget(), strings.TrimPrefix(m.GetSource(), groupPrefix))
}

// UsesVolume reports whether t holds the volume while in state s.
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

// NodeLost reports whether n is down or has been removed (nil).
func NodeLost(n *api.Node) bool {
	return n == nil || n.GetStatus().GetState() == api.NodeStatus_DOWN
}

// Exclusive reports whether v can be published to only one node at a time.
func Exclusive(v *api.Volume) bool {
	m := v.GetSpec().GetAccessMode()
	return m.GetScope() == api.VolumeAccessMode_SINGLE_NODE || m.GetSharing() == api.VolumeAccessMode_NONE
}

// PublishedTo returns v's publish status on a node, or nil if there is none.
func PublishedTo(v *api.Volume, nodeID string) *api.VolumePublishStatus {
	for _, p := range v.GetPublishStatus() {
		if p.GetNodeId() == nodeID {
			return p
		}
	}
	return nil
}

// WithPublished returns a copy of v with the node's publish status set to p, or removed if p is
// nil.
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

// CSINodeIDKey is the publish context key under which managers store the plugin's node ID. It is
// not passed to the plugin.
const CSINodeIDKey = "skep.csi.node-id"

// DriverOn returns a CSI plugin's information about n, or nil if the plugin does not run there.
func DriverOn(n *api.Node, driver string) *api.NodeCSIInfo {
	for _, info := range n.GetDescription().GetCsiInfo() {
		if SamePlugin(info.GetPluginName(), driver) {
			return info
		}
	}
	return nil
}
