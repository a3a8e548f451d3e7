package csi

import (
	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/store"
	"skep/store/loop"
)

// key selects one volume, or all volumes published to a node.
type key struct{ volume, node string }

// Loop returns the volume loop, which uses the drivers in the given directory.
func Loop(drivers plugin.Dir) loop.Loop[key] { return LoopWithFinder(plugin.Finder{Dir: drivers}) }

// LoopWithFinder is like Loop but also supports Docker's managed plugins.
func LoopWithFinder(drivers plugin.Finder) loop.Loop[key] {
	return loop.Loop[key]{
		Name: "csi",
		Keys: changedKeys,
		All: func(s *store.Snapshot, dirty func(key)) {
			for v := range s.Volumes.All() {
				dirty(key{volume: v.GetId()})
			}
		},
		Plan: func(_ *loop.Env, s *store.Snapshot, keys []key, out *loop.Plan[key]) {
			for i, k := range keys {
				if out.Full() {
					out.Again(keys[i:]...)
					return
				}
				if k.node != "" {
					for v := range s.VolumesOn(k.node) {
						out.Again(key{volume: v.GetId()})
					}
					continue
				}
				plan(drivers, s, k.volume, out)
			}
		},
	}
}

func changedKeys(c store.Change, dirty func(key)) {
	switch c.Kind {
	case store.KindVolume:
		if c.New != nil {
			dirty(key{volume: c.ID()})
		}
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		for _, v := range prev.GetVolumes() {
			if model.UsesVolume(prev, prev.GetStatus().GetState(), v.GetId()) && !model.UsesVolume(cur, cur.GetStatus().GetState(), v.GetId()) {
				dirty(key{volume: v.GetId()})
			}
		}
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		if prev != nil && (model.NodeLost(cur) && !model.NodeLost(prev) || prev.GetDescription() != cur.GetDescription()) {
			dirty(key{node: c.ID()})
		}
	}
}

func plan(drivers plugin.Finder, s *store.Snapshot, id string, out *loop.Plan[key]) {
	v, ok := s.Volumes.Get(id)
	if !ok {
		return
	}
	if cur := advance(s, v); cur != v {
		out.Update(cur)
		v = cur
	}
	if steps := due(v); len(steps) > 0 {
		out.Effect(syncEffect{drivers: drivers, volume: id, steps: describe(v, steps)})
	}
}

// advance starts unpublishing v from nodes that no longer need it, and records the driver's node ID for
// pending publishes. It returns v itself if nothing changes.
func advance(s *store.Snapshot, v *api.Volume) *api.Volume {
	for _, prev := range v.GetPublishStatus() {
		if prev.GetNodeId() == "" {
			continue
		}
		p, to := model.Shallow(prev), nextState(s, v, prev)
		if to != prev.GetState() {
			p.State, p.Message = to, ""
		}
		node, _ := s.Nodes.Get(prev.GetNodeId())
		driver := model.DriverOn(node, v.GetSpec().GetDriver().GetName())
		named := to == api.VolumePublishStatus_PENDING_PUBLISH && driver != nil && len(prev.GetPublishContext()) == 0
		if named {
			p.PublishContext = map[string]string{model.CSINodeIDKey: driver.GetNodeId()}
		}
		if named || to != prev.GetState() {
			v = model.WithPublished(v, p.GetNodeId(), p)
		}
	}
	return v
}

// nextState returns the state that p should have, which is unchanged while a task uses the volume.
func nextState(s *store.Snapshot, v *api.Volume, p *api.VolumePublishStatus) api.VolumePublishStatus_State {
	node, _ := s.Nodes.Get(p.GetNodeId())
	switch {
	case model.NodeLost(node):
		return api.VolumePublishStatus_PENDING_UNPUBLISH
	case used(s, v, p.GetNodeId()):
	case p.GetState() == api.VolumePublishStatus_PENDING_PUBLISH: // the publish call may be in flight
		return api.VolumePublishStatus_PENDING_UNPUBLISH
	case p.GetState() == api.VolumePublishStatus_PUBLISHED:
		return api.VolumePublishStatus_PENDING_NODE_UNPUBLISH
	}
	return p.GetState()
}

// used reports whether a task on the node uses the volume or is waiting for it.
func used(s *store.Snapshot, v *api.Volume, nodeID string) bool {
	for t := range s.TasksOn(nodeID) {
		if model.UsesVolume(t, t.GetStatus().GetState(), v.GetId()) {
			return true
		}
	}
	return false
}
