package watchapi

import (
	"skep/api"
	"skep/internal/state/pair"
	"skep/store"
)

// partnerKeys returns the keys for the other halves of the pairs that r selects by ID.
func partnerKeys(s *store.Snapshot, r *api.WatchRequest) []store.Key {
	var keys []store.Key
	for _, entry := range r.GetEntries() {
		for _, f := range entry.GetFilters() {
			for _, id := range pair.StoredIDs(s.Nodes.Get, []string{f.GetId() + f.GetNodeId()})[1:] {
				keys = append(keys, store.ObjectKey(store.KindNode, id), store.NodeTasks(id))
			}
		}
	}
	return keys
}

// clientChanges returns one commit's changes with each pair as a single node. A half
// that the commit did not change is read from s.
func clientChanges(s *store.Snapshot, changes []store.Change) []store.Change {
	before, after := nodeOverlay{s, map[string]*api.Node{}}, nodeOverlay{s, map[string]*api.Node{}}
	for _, c := range changes {
		if c.Kind == store.KindNode {
			before.changed[c.ID()], _ = c.Old.(*api.Node)
			after.changed[c.ID()], _ = c.New.(*api.Node)
		}
	}
	visible := make([]store.Change, 0, len(changes))
	for _, c := range changes {
		if n, ok := c.New.(*api.Node); ok && !pair.Listed(n) {
			// A change of the swarmd alone is an update of the pair.
			if engine, ok := s.Nodes.Get(pair.ID(n)); ok && after.changed[engine.GetId()] == nil {
				c.Old, c.New = engine, engine
			}
		}
		if c.Old, c.New = before.view(c.Old), after.view(c.New); c.Old != nil || c.New != nil {
			visible = append(visible, c)
		}
	}
	return visible
}

// nodeOverlay is a snapshot in which some nodes are replaced or, if nil, absent.
type nodeOverlay struct {
	base    *store.Snapshot
	changed map[string]*api.Node
}

func (o nodeOverlay) get(id string) (*api.Node, bool) {
	if n, ok := o.changed[id]; ok {
		return n, n != nil
	}
	return o.base.Nodes.Get(id)
}

// view returns an object as clients see it, or nil if it is hidden.
func (o nodeOverlay) view(object store.Object) store.Object {
	switch object := object.(type) {
	case *api.Node:
		if !pair.Listed(object) {
			return nil
		}
		return pair.MachineOf(o.get, object).View()
	case *api.Task:
		return pair.TaskView(o.get, object)
	}
	return object
}
