package claims

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// inventory is a stored inventory with an index of its volumes, which show the pending releases as written.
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
	for _, v := range stored.GetReport().GetVolumes() {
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

// Volume returns a volume in the latest report of a node, or nil. The caller must not modify it.
func (x *Index) Volume(nodeID, name string) *skep.ReportedVolume {
	return x.inventories[nodeID].volumes[name]
}

// Reports reports whether n answered the latest request for its volumes, and is not down.
func (x *Index) Reports(n *api.Node) bool {
	i := x.Inventory(n.GetId())
	return i.GetReport() != nil && i.Error == "" && !model.NodeLost(n)
}

// reportingNodes returns the nodes that have an inventory, sorted by ID.
func (x *Index) reportingNodes(s *store.Snapshot) []*api.Node {
	var nodes []*api.Node
	for _, id := range slices.Sorted(maps.Keys(x.inventories)) {
		if n, exists := s.Nodes.Get(id); exists {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Paired returns the machines that can report their volumes.
func Paired(s *store.Snapshot) []pair.Machine {
	all := slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All()))
	return slices.DeleteFunc(all, func(m pair.Machine) bool { return !m.Paired() })
}

// Unheard returns the paired engines that have not reported since the swarm was restored, or ever.
func (x *Index) Unheard(s *store.Snapshot) []*api.Node {
	var nodes []*api.Node
	for _, m := range Paired(s) {
		if x.Inventory(m.Engine.GetId()).GetReport() == nil {
			nodes = append(nodes, m.Engine)
		}
	}
	return nodes
}

// Contradicted reports whether a task would not find its current data where a claim with this check says.
func Contradicted(check skep.VolumeClaim_Check) bool {
	return check != skep.VolumeClaim_UNVERIFIED && check != skep.VolumeClaim_VERIFIED
}

func isBind(volume string) bool { return strings.HasPrefix(volume, "/") }

// volume returns the name that the data of h has on its node.
func (h Home) volume() string {
	if h.Node == nil {
		return h.Claim.Volume
	}
	return Mount{Source: h.Claim.Source}.NameOn(h.Node)
}

func (h Home) rejoined() bool { return h.NodeID() != h.Claim.NodeId }

// check compares a claim with the latest report of its node. A contradiction lasts until a later report ends it,
// even if the node has stopped reporting.
func (x *Index) check(s *store.Snapshot, h Home) skep.VolumeClaim_Check {
	c, report := h.Claim, x.Inventory(h.NodeID()).GetReport()
	svc, _ := s.Services.Named(c.Service)
	serviceRemoved := svc == nil || svc.GetId() != c.ServiceId
	if report == nil || h.Node == nil || isBind(c.Source) {
		if serviceRemoved && c.Discarded {
			return skep.VolumeClaim_DISCARDED
		}
		return skep.VolumeClaim_UNVERIFIED
	}
	v := x.Volume(h.NodeID(), h.volume())
	// Until its first task has been prepared, a claim has no volume.
	missing := v == nil && !report.Incomplete && (c.Seen || h.rejoined())
	replaced := v != nil && !v.Unreadable && c.VolumeId != "" && v.GetRecord().GetId() != c.VolumeId
	switch mark := markOf(v, c); {
	case (missing || replaced) && serviceRemoved && (c.Discarded || h.Doubt() == skep.VolumeClaim_NONE):
		return skep.VolumeClaim_DISCARDED
	case missing:
		return skep.VolumeClaim_MISSING
	case replaced:
		return skep.VolumeClaim_REPLACED
	case mark.GetLeftFor() != "" && mark.Generation >= generation(c):
		return skep.VolumeClaim_OUTDATED
	case c.Recovered && x.twin(s, h) != nil:
		return skep.VolumeClaim_AMBIGUOUS
	case v == nil || v.Unreadable || !x.Reports(h.Node) || !c.Seen && !v.Defined:
		return skep.VolumeClaim_UNVERIFIED
	}
	return skep.VolumeClaim_VERIFIED
}

// Gone reports whether the data of the LEFT_BEHIND record c is lost with its node, or is no longer on it.
func (x *Index) Gone(s *store.Snapshot, c *skep.VolumeClaim) bool {
	h := x.HomeOf(s, c)
	if c.Lost || model.NodeLost(h.Node) {
		return true
	}
	report := x.Inventory(h.NodeID()).GetReport()
	if report == nil || c.VolumeId == "" {
		return false
	}
	if v := x.Volume(h.NodeID(), h.volume()); v != nil {
		return !v.Unreadable && v.GetRecord().GetId() != c.VolumeId
	}
	return !report.Incomplete
}

// twin returns another machine whose volume has the same mark as that of h, as after cloning a disk, or if the
// copies have diverged: see [Index.diverges].
func (x *Index) twin(s *store.Snapshot, h Home) *api.Node {
	for _, n := range x.reportingNodes(s) {
		mark := markOf(x.Volume(n.GetId(), h.volume()), h.Claim)
		same := mark.GetGeneration() == generation(h.Claim) && !mark.GetReleased() && mark.GetLeftFor() == ""
		if same && x.Successor(s, n) != h.Node {
			return n
		}
	}
	return nil
}

// Successor returns the node as which the machine of n has joined again, or else n.
func (x *Index) Successor(s *store.Snapshot, n *api.Node) *api.Node {
	return x.nodeOf(s, claimOn(s, n, Mount{}, &skep.VolumeClaim{}))
}

// Contradiction says what the reports show instead of the data of h, or "" if they do not contradict its claim.
func (x *Index) Contradiction(s *store.Snapshot, h Home) string {
	c := h.Claim
	switch h.Check {
	case skep.VolumeClaim_MISSING:
		return fmt.Sprintf("volume %s is missing on node %s", c.Volume, c.Hostname)
	case skep.VolumeClaim_DISCARDED:
		return fmt.Sprintf("volume %s was deleted from node %s", c.Volume, c.Hostname)
	case skep.VolumeClaim_REPLACED:
		return fmt.Sprintf("volume %s on node %s was created again, and is not the one that %s used",
			c.Volume, c.Hostname, SlotName(c))
	case skep.VolumeClaim_OUTDATED:
		return fmt.Sprintf("volume %s on node %s is outdated, and node %s has not reported the later copy",
			c.Volume, c.Hostname, markOf(x.Volume(h.NodeID(), h.volume()), c).GetLeftFor())
	case skep.VolumeClaim_AMBIGUOUS:
		return fmt.Sprintf("volume %s is on node %s and on node %s, and either may be the current copy",
			c.Volume, c.Hostname, state.NodeName(x.twin(s, h)))
	}
	return ""
}

// WaysOut tells an operator how to end the contradiction of a claim.
func WaysOut(s *store.Snapshot, c *skep.VolumeClaim, check skep.VolumeClaim_Check) string {
	confirm, release := ConfirmCommand(s, c), ReleaseCommand(s, c)
	switch check {
	case skep.VolumeClaim_MISSING:
		return fmt.Sprintf("restore the volume on %s and run '%s'; to start without the data, run '%s'",
			c.Hostname, confirm, release)
	case skep.VolumeClaim_OUTDATED:
		return fmt.Sprintf("join the node with the later copy, with swarmd; to use the copy on %s, run '%s'",
			c.Hostname, confirm)
	case skep.VolumeClaim_AMBIGUOUS:
		return fmt.Sprintf("to use the copy on %s, run '%s'; to use the other one, run '%s'", c.Hostname, confirm, release)
	}
	return fmt.Sprintf("to use that volume as it is, run '%s'; to give up the claim, run '%s'", confirm, release)
}

// runsWith reports whether the node of t has reported that t runs with the volume of m.
func (x *Index) runsWith(n *api.Node, t *api.Task, m Mount) bool {
	return slices.Contains(x.Volume(n.GetId(), m.NameOn(n)).GetTaskIds(), t.GetId())
}

// Witnesses returns the engines whose reports decide where t starts: those with its data, or all of them if some
// of its data may be anywhere.
func (x *Index) Witnesses(s *store.Snapshot, t *api.Task) []string {
	svc, _ := s.Services.Get(t.GetServiceId())
	var nodes []*api.Node
	for _, m := range Mounts(svc, t) {
		h, claimed := x.claimed(s, svc, t, m)
		switch {
		case isBind(m.Source):
		case claimed && h.Claim.Doubt != skep.VolumeClaim_RESTORED && !Contradicted(h.Check):
			nodes = append(nodes, h.Node)
			if !model.Job(svc.GetSpec()) && x.own(svc, t, m) == nil {
				nodes = append(nodes, x.Unheard(s)...) // their marks may rebuild a claim that a restore has dropped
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

// Unseen reports whether the node of t, which is paired, has yet to report a volume that t has claimed there.
func (x *Index) Unseen(s *store.Snapshot, t *api.Task) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	n, exists := s.Nodes.Get(t.GetNodeId())
	return exists && pair.MachineOf(s.Nodes.Get, n).Paired() && slices.ContainsFunc(Mounts(svc, t), func(m Mount) bool {
		c := x.own(svc, t, m)
		return c.GetNodeId() == n.GetId() && !c.Seen && !isBind(m.Source)
	})
}
