package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/model"
)

// hasVolumes reports whether every mount of d has a volume usable on n.
func (v *view) hasVolumes(d *requirements, n *node) bool {
	_, detail := v.chooseVolumes(d, n)
	return detail == ""
}

// chooseVolumes picks, for each mount of d, the lowest-ID volume usable on n, or describes the
// obstacle. Two mounts of one group get different volumes.
func (v *view) chooseVolumes(d *requirements, n *node) (chosen []*api.VolumeAttachment, detail string) {
	for _, m := range d.volumes {
		_, grouped := m.Group()
		var found, last *volume
		rejection := ""
		for _, vol := range v.bySource[m.Source] {
			if grouped && slices.ContainsFunc(chosen, func(a *api.VolumeAttachment) bool { return a.GetId() == vol.id }) {
				last, rejection = nil, "has too few volumes"
				continue
			}
			if last, rejection = vol, v.rejection(vol, m, n, chosen); rejection == "" {
				found = vol
				break
			}
		}
		if found == nil {
			return nil, noVolumeReason(m, last, rejection)
		}
		chosen = append(chosen, &api.VolumeAttachment{Id: found.id, Source: m.Source, Target: m.Target})
	}
	return chosen, ""
}

// noVolumeReason explains an unsatisfied mount by the last volume rejected, if there was one.
func noVolumeReason(m model.VolumeMount, last *volume, rejection string) string {
	group, grouped := m.Group()
	switch {
	case last != nil:
		return fmt.Sprintf("volume %s %s", last.object.GetSpec().GetAnnotations().GetName(), rejection)
	case rejection != "":
		return "group " + group + " " + rejection
	case grouped:
		return "there is no volume in group " + group
	}
	return "there is no volume " + m.Source
}

// shareable reports whether any number of tasks on any nodes can use the volume.
func (vol *volume) shareable() bool {
	m := vol.object.GetSpec().GetAccessMode()
	return m.GetScope() == api.VolumeAccessMode_MULTI_NODE &&
		(m.GetSharing() == api.VolumeAccessMode_ALL || m.GetSharing() == api.VolumeAccessMode_READ_ONLY)
}

// rejection returns why vol cannot serve m on n alongside the volumes already chosen, or "".
func (v *volumes) rejection(vol *volume, m model.VolumeMount, n *node, chosen []*api.VolumeAttachment) string {
	spec, info := vol.object.GetSpec(), vol.object.GetVolumeInfo()
	driver := model.DriverOn(n.object, spec.GetDriver().GetName())
	switch {
	case vol.object.GetPendingDelete():
		return "is being removed"
	case info == nil:
		if p := model.PublishedTo(vol.object, ""); p.GetMessage() != "" {
			return "is not created yet: " + p.GetMessage()
		}
		return "is not created yet"
	case spec.GetAvailability() == api.VolumeSpec_PAUSE:
		return "is paused"
	case spec.GetAvailability() == api.VolumeSpec_DRAIN:
		return "is drained"
	case driver == nil:
		return "needs driver " + spec.GetDriver().GetName() + ", which the node does not have"
	case !accessible(info.GetAccessibleTopology(), driver.GetAccessibleTopology()):
		return "is not accessible from the node"
	case spec.GetAccessMode().GetSharing() == api.VolumeAccessMode_READ_ONLY && !m.ReadOnly:
		return "is read-only; mount it read-only"
	}
	if conflict := vol.conflict(m, n); conflict != "" {
		return conflict
	}
	if limit := driver.GetMaxVolumesPerNode(); limit > 0 && !n.volumes[vol] && v.countOthers(vol, n, chosen) >= limit {
		return fmt.Sprintf("would exceed the per-node limit of %d for driver %s", limit, driver.GetPluginName())
	}
	return ""
}

// countOthers counts the other volumes of vol's driver that are in use on n or in chosen.
func (v *volumes) countOthers(vol *volume, n *node, chosen []*api.VolumeAttachment) (count int64) {
	others := make(map[*volume]bool, len(n.volumes)+len(chosen))
	maps.Copy(others, n.volumes)
	for _, a := range chosen {
		others[v.byID[a.GetId()]] = true
	}
	delete(others, vol)
	for other := range others {
		if model.SamePlugin(other.object.GetSpec().GetDriver().GetName(), vol.object.GetSpec().GetDriver().GetName()) {
			count++
		}
	}
	return count
}

// conflict returns why the volume's current users exclude another, or "". Lost nodes are ignored.
func (vol *volume) conflict(m model.VolumeMount, n *node) string {
	if vol.shareable() {
		return ""
	}
	var inUse, elsewhere, written bool
	for on, u := range vol.users {
		if !model.NodeLost(on.object) {
			inUse, elsewhere, written = true, elsewhere || on != n, written || u.writers > 0
		}
	}
	switch mode := vol.object.GetSpec().GetAccessMode(); {
	case inUse && mode.GetSharing() == api.VolumeAccessMode_NONE:
		return "is in use by another task"
	case elsewhere && mode.GetScope() == api.VolumeAccessMode_SINGLE_NODE:
		return "is in use on another node"
	case written && mode.GetSharing() == api.VolumeAccessMode_ONE_WRITER && !m.ReadOnly:
		return "already has a writer"
	}
	return ""
}

// accessible reports whether a node is within one of a volume's topologies.
func accessible(topologies []*api.Topology, node *api.Topology) bool {
	return len(topologies) == 0 || slices.ContainsFunc(topologies, func(p *api.Topology) bool {
		for name, value := range p.GetSegments() {
			if node.GetSegments()[name] != value {
				return false
			}
		}
		return true
	})
}

func volumesDetail(v *view, d *requirements, n *node) string {
	_, detail := v.chooseVolumes(d, n)
	return "cannot mount the volumes: " + detail
}
