package claims

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// inventory is a stored inventory with its volumes by name. In volumes, the stamps of released claims are already
// applied, even if the node has yet to write them.
type inventory struct {
	*skep.NodeInventory
	volumes map[string]*skep.ReportedVolume
}

func (x *Index) applyInventory(prev, cur *api.Resource) {
	stored, ok := state.InventoryOf(cmp.Or(cur, prev))
	if !ok {
		return
	}
	if cur == nil {
		delete(x.inventories, stored.NodeId)
		return
	}
	volumes := map[string]*skep.ReportedVolume{}
	for _, v := range recordsIn(stored.GetReport()) {
		volumes[v.Name] = v
	}
	for _, stamp := range stored.Releases {
		if v := proto.CloneOf(volumes[stamp.Volume]); v != nil {
			v.Record, _ = Stamped(v.Record, stamp)
			volumes[v.Name] = v
		}
	}
	x.inventories[stored.NodeId] = inventory{stored, volumes}
}

// Inventory returns what is stored about the volumes of a node, or nil. The caller must not modify it.
func (x *Index) Inventory(nodeID string) *skep.NodeInventory {
	return x.inventories[nodeID].NodeInventory
}

// Volume returns a volume or a move record in the latest report of a node, or nil. The caller must not modify it.
func (x *Index) Volume(nodeID, name string) *skep.ReportedVolume {
	return x.inventories[nodeID].volumes[name]
}

// Reports reports whether n answered the latest request for its volumes, and is not down.
func (x *Index) Reports(n *api.Node) bool {
	i := x.Inventory(n.GetId())
	return i.GetReport() != nil && i.Error == "" && !model.NodeLost(n)
}

// NodesWithInventory returns the nodes that have a stored inventory, sorted by ID. That includes nodes that are down or
// whose latest report failed: see [Index.Reports].
func (x *Index) NodesWithInventory(s *store.Snapshot) []*api.Node {
	var nodes []*api.Node
	for _, id := range slices.Sorted(maps.Keys(x.inventories)) {
		if n, exists := s.Nodes.Get(id); exists {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Paired returns the machines that have both an engine and a swarmd. Only these machines can report their volumes.
func Paired(s *store.Snapshot) []pair.Machine {
	all := slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All()))
	return slices.DeleteFunc(all, func(m pair.Machine) bool { return !m.Paired() })
}

// Unheard returns the paired engines without a stored report: they have never reported, or not since the swarm was
// restored.
func (x *Index) Unheard(s *store.Snapshot) []*api.Node {
	var nodes []*api.Node
	for _, m := range Paired(s) {
		if x.Inventory(m.Engine.GetId()).GetReport() == nil {
			nodes = append(nodes, m.Engine)
		}
	}
	return nodes
}

// Successor returns the node as which the machine of n has joined again, or else n.
func (x *Index) Successor(s *store.Snapshot, n *api.Node) *api.Node {
	return x.nodeOf(s, claimOn(s, n, Mount{}, &skep.VolumeClaim{}))
}

// runsWith reports whether the node of t has reported that t runs with the volume of m.
func (x *Index) runsWith(n *api.Node, t *api.Task, m Mount) bool {
	return slices.Contains(x.Volume(n.GetId(), m.NameOn(n)).GetTaskIds(), t.GetId())
}

// Witnesses returns the IDs of the paired engines that are asked for a new report before t is placed. These are the
// engines with the task's data, or all engines if some of the data may be anywhere.
func (x *Index) Witnesses(s *store.Snapshot, t *api.Task) []string {
	svc, _ := s.Services.Get(t.GetServiceId())
	nodes := slices.Concat(x.imageWitnesses(s, svc, t), x.writeWitnesses(s, svc, t))
	for _, m := range x.Mounts(s, svc, t) {
		h, claimed := x.claimed(s, svc, t, m)
		switch {
		case isBind(m.Source):
			if !claimed || FromBackup(h.Claim) {
				nodes = append(nodes, x.Unheard(s)...) // their marks may show that the folder has moved since the backup
			}
		case claimed && !FromBackup(h.Claim) && !h.State.Contradicted():
			nodes = append(nodes, h.Node)
			if own := x.own(svc, t, m); own == nil || ofJob(own) {
				nodes = append(nodes, x.Unheard(s)...) // their marks may rebuild a claim that a restore has dropped
			}
			if !canStart(s, h.Node, t) {
				nodes = append(nodes, x.Unheard(s)...) // t may go to one that still stops a task that a restore has dropped
			}
		default:
			for _, machine := range Paired(s) {
				nodes = append(nodes, machine.Engine)
			}
		}
	}
	var ids []string
	for _, n := range nodes {
		if !model.NodeLost(n) && pair.MachineOf(s.Nodes.Get, n).Paired() {
			ids = append(ids, n.GetId())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Unseen reports whether t is on a paired node that has yet to report a volume which t has claimed there.
func (x *Index) Unseen(s *store.Snapshot, t *api.Task) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	n, exists := s.Nodes.Get(t.GetNodeId())
	return exists && pair.MachineOf(s.Nodes.Get, n).Paired() && slices.ContainsFunc(x.Mounts(s, svc, t), func(m Mount) bool {
		c := x.own(svc, t, m)
		return c.GetNodeId() == n.GetId() && !c.Seen && !isBind(m.Source)
	})
}
