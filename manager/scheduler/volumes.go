package scheduler

import (
	"slices"
	"strings"

	"skep/api"
	"skep/model"
)

// volumes indexes the cluster volumes.
type volumes struct {
	byID map[string]*volume
	// Both maps are keyed by mount source: a volume name or a group. Volumes are sorted by ID.
	bySource map[string][]*volume
	waiters  map[string]*waiters
}

// waiters holds the classes and preassigned tasks that mount a source.
type waiters struct {
	classes []*class
	pinned  queue
}

// volume tracks the users of a volume. object is nil if it was removed while in use.
type volume struct {
	id     string
	object *api.Volume
	users  map[*node]users
}

// users counts the tasks that use a volume on one node.
type users struct{ all, writers int }

func (v *view) applyVolume(prev, cur *api.Volume) {
	id := cur.GetId()
	if cur == nil {
		id = prev.GetId()
	}
	vol := v.volume(id)
	before, now := sources(prev), sources(cur)
	for _, source := range before {
		v.bySource[source] = slices.DeleteFunc(v.bySource[source], func(o *volume) bool { return o == vol })
		if len(v.bySource[source]) == 0 {
			delete(v.bySource, source)
		}
	}
	vol.object = cur
	for _, source := range now {
		at, _ := slices.BinarySearchFunc(v.bySource[source], id, func(o *volume, id string) int { return strings.Compare(o.id, id) })
		v.bySource[source] = slices.Insert(v.bySource[source], at, vol)
	}
	v.forgetVolume(vol)
	if prev.GetSpec() != cur.GetSpec() || prev.GetVolumeInfo() != cur.GetVolumeInfo() || prev.GetPendingDelete() != cur.GetPendingDelete() {
		v.wakeWaiters(before)
		v.wakeWaiters(now)
	}
}

// sources returns the mount sources that match v.
func sources(v *api.Volume) []string {
	var names []string
	if name := v.GetSpec().GetAnnotations().GetName(); name != "" {
		names = append(names, name)
	}
	if group := v.GetSpec().GetGroup(); group != "" {
		names = append(names, model.GroupSource(group))
	}
	return names
}

func (v *view) volume(id string) *volume {
	vol, ok := v.volumes.byID[id]
	if !ok {
		vol = &volume{id: id}
		v.volumes.byID[id] = vol
	}
	return vol
}

func (v *view) forgetVolume(vol *volume) {
	if vol.object == nil && len(vol.users) == 0 {
		delete(v.volumes.byID, vol.id)
	}
}

// useVolumes adds (sign 1) or removes (sign -1) t as a user of its volumes on n.
func (v *view) useVolumes(t *api.Task, n *node, sign int) {
	if len(t.GetVolumes()) == 0 {
		return
	}
	mounts := model.VolumeMounts(t.GetSpec())
	for _, a := range t.GetVolumes() {
		vol := v.volume(a.GetId())
		if vol.users == nil {
			vol.users = map[*node]users{}
		}
		u := vol.users[n]
		u.all += sign
		if i := slices.IndexFunc(mounts, func(m model.VolumeMount) bool { return m.Target == a.GetTarget() }); i < 0 || !mounts[i].ReadOnly {
			u.writers += sign
		}
		vol.users[n] = u
		n.setVolumeUsed(vol, u.all > 0)
		if u.all == 0 {
			delete(vol.users, n)
		}
		if sign < 0 && !vol.shareable() {
			v.wakeWaiters(sources(vol.object))
		}
		v.forgetVolume(vol)
	}
}

func (n *node) setVolumeUsed(vol *volume, used bool) {
	switch {
	case !used:
		delete(n.volumes, vol)
	case n.volumes == nil:
		n.volumes = map[*volume]bool{vol: true}
	default:
		n.volumes[vol] = true
	}
}

// sources returns the sorted mount sources of the volumes in use on n.
func (n *node) sources() []string {
	var names []string
	for vol := range n.volumes {
		names = append(names, sources(vol.object)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// wakeWaiters wakes the tasks that mount one of sources, because more nodes may fit them now. The
// opposite case, a volume being taken, is detected by pick.
func (v *view) wakeWaiters(sources []string) {
	v.changed = true
	for _, source := range sources {
		v.rankings = slices.DeleteFunc(v.rankings, func(b *ranking) bool { return b.req != nil && slices.Contains(mountSources(b.req.volumes), source) })
		a := v.waiters[source]
		if a == nil {
			continue
		}
		for _, c := range a.classes {
			if c.waiting {
				v.stopWaiting(c)
				v.woken = append(v.woken, key{class: c.key})
			}
		}
		for _, id := range a.pinned.all(a.pinned.len()) {
			v.woken = append(v.woken, key{task: id})
		}
	}
}

// mountSources returns the distinct sources of mounts.
func mountSources(mounts []model.VolumeMount) []string {
	var sources []string
	for _, m := range mounts {
		if !slices.Contains(sources, m.Source) {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// addWaiter registers a class or, if c is nil, a preassigned task for the sources of mounts.
func (v *volumes) addWaiter(mounts []model.VolumeMount, c *class, pinned string) {
	for _, source := range mountSources(mounts) {
		a := v.waiters[source]
		if a == nil {
			a = &waiters{}
			v.waiters[source] = a
		}
		if c != nil {
			a.classes = append(a.classes, c)
		} else {
			a.pinned.push(pinned)
		}
	}
}

// removeWaiter undoes addWaiter.
func (v *volumes) removeWaiter(mounts []model.VolumeMount, c *class, pinned string) {
	for _, source := range mountSources(mounts) {
		a := v.waiters[source]
		if c != nil {
			a.classes = slices.DeleteFunc(a.classes, func(o *class) bool { return o == c })
		} else {
			a.pinned.remove(pinned)
		}
		if len(a.classes)+a.pinned.len() == 0 {
			delete(v.waiters, source)
		}
	}
}

// publish requests that the volumes of t be published to its node, unless they already have an entry.
func (p *planner) publish(t *api.Task) {
	for _, a := range t.GetVolumes() {
		if vol, ok := p.s.Volumes.Get(a.GetId()); ok && model.PublishedTo(vol, t.GetNodeId()) == nil {
			p.out.Update(model.WithPublished(vol, t.GetNodeId(), &api.VolumePublishStatus{NodeId: t.GetNodeId()}))
		}
	}
}
