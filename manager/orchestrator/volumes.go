package orchestrator

import (
	"cmp"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// volumeKeys marks the nodes that use a volume that was just drained or removed.
func volumeKeys(prev, cur *api.Volume, dirty func(key)) {
	published := cur.GetPublishStatus()
	switch {
	case cur == nil:
		published = prev.GetPublishStatus()
	case !drainedVolume(cur):
		return
	}
	for _, p := range published {
		if cur == nil || !drainedVolume(prev) || model.PublishedTo(prev, p.GetNodeId()) == nil {
			dirty(key{aspect: aspectNode, id: p.GetNodeId()})
		}
	}
}

func drainedVolume(v *api.Volume) bool {
	return v.GetSpec().GetAvailability() == api.VolumeSpec_DRAIN
}

// volumeEvictionReason returns why a volume forces t to stop, if one does. A task that has already mounted a
// force-removed volume keeps running.
func volumeEvictionReason(s *store.Snapshot, t *api.Task) state.Stop {
	for _, a := range t.GetVolumes() {
		v, ok := s.Volumes.Get(a.GetId())
		name := cmp.Or(v.GetSpec().GetAnnotations().GetName(), a.GetSource())
		switch {
		case drainedVolume(v):
			return state.Stop{Code: state.StopVolumeDrained, Name: name}
		case !ok && t.GetStatus().GetState() < api.TaskState_READY:
			return state.Stop{Code: state.StopVolumeRemoved, Name: name}
		}
	}
	return state.Stop{}
}

// holdsExclusiveVolume reports whether a task of svc has exclusive use of a volume that its
// replacement needs. A group mount is not blocked if the group has enough free volumes.
func (p *planner) holdsExclusiveVolume(svc *api.Service) bool {
	mounts := model.VolumeMounts(svc.GetSpec().GetTask())
	if len(mounts) == 0 {
		return false
	}
	has, needs := map[string]bool{}, map[string]int{}
	for t := range p.s.TasksOf(svc.GetId()) {
		for _, a := range t.GetVolumes() {
			has[a.GetId()] = has[a.GetId()] || p.uses(t, a.GetId())
		}
	}
	for _, m := range mounts {
		needs[m.Source]++
		held, free := false, 0
		for _, v := range p.volumesFor(m) {
			exclusive := excludesOthers(v, m.ReadOnly)
			switch {
			case exclusive && has[v.GetId()]:
				held = true
			case !exclusive || p.free(v):
				free++
			}
		}
		if held && free < needs[m.Source] {
			return true
		}
	}
	return false
}

// excludesOthers reports whether a task that mounts v keeps a task with the same mount from using it.
func excludesOthers(v *api.Volume, readOnly bool) bool {
	sharing := v.GetSpec().GetAccessMode().GetSharing()
	return sharing == api.VolumeAccessMode_NONE || sharing == api.VolumeAccessMode_ONE_WRITER && !readOnly
}

// volumesFor returns the volumes that match a mount, by name or by group.
func (p *planner) volumesFor(m model.VolumeMount) []*api.Volume {
	group, grouped := m.Group()
	if !grouped {
		if v, ok := p.s.Volumes.Named(m.Source); ok && v.GetSpec().GetAnnotations().GetName() == m.Source {
			return []*api.Volume{v}
		}
		return nil
	}
	var volumes []*api.Volume
	for v := range p.s.Volumes.All() {
		if v.GetSpec().GetGroup() == group {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// free reports whether a volume is available and unused.
func (p *planner) free(v *api.Volume) bool {
	if v.GetVolumeInfo() == nil || v.GetPendingDelete() || v.GetSpec().GetAvailability() != api.VolumeSpec_ACTIVE {
		return false
	}
	for _, status := range v.GetPublishStatus() {
		for t := range p.s.TasksOn(status.GetNodeId()) {
			if p.uses(t, v.GetId()) {
				return false
			}
		}
	}
	return true
}

// uses reports whether t holds a volume. Tasks on lost nodes hold none.
func (p *planner) uses(t *api.Task, volume string) bool {
	return model.UsesVolume(t, t.GetStatus().GetState(), volume) && !lost(p.nodeOf(t))
}
