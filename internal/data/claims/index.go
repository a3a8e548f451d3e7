package claims

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Index holds the claims and the reports of the nodes. It is a store.View.
type Index struct {
	// bySource holds the claims that decide placement, and leftBySource the others, each then by resource ID.
	bySource, leftBySource map[string]map[string]*skep.VolumeClaim
	inventories            map[string]inventory // by node ID
	// nodesByName holds sorted node IDs, among which nodeOf looks for a machine that has joined again.
	nodesByName map[string][]string
}

// NewIndex returns the index of a snapshot.
func NewIndex(s *store.Snapshot) *Index {
	x := &Index{}
	x.Build(s)
	return x
}

// Build implements store.View.
func (x *Index) Build(s *store.Snapshot) {
	x.bySource, x.nodesByName = map[string]map[string]*skep.VolumeClaim{}, map[string][]string{}
	x.leftBySource, x.inventories = map[string]map[string]*skep.VolumeClaim{}, map[string]inventory{}
	for r := range s.ResourcesOf(state.InventoryKind) {
		x.applyInventory(nil, r)
	}
	for r := range s.ResourcesOf(state.VolumeClaimKind) {
		x.applyClaim(nil, r)
	}
	for n := range s.Nodes.All() {
		x.applyNode(nil, n)
	}
}

// Apply implements store.View.
func (x *Index) Apply(change store.Change) {
	switch change.Kind {
	case store.KindResource:
		prev, _ := change.Old.(*api.Resource)
		cur, _ := change.New.(*api.Resource)
		x.applyClaim(prev, cur)
		x.applyInventory(prev, cur)
	case store.KindNode:
		prev, _ := change.Old.(*api.Node)
		cur, _ := change.New.(*api.Node)
		x.applyNode(prev, cur)
	}
}

func (x *Index) applyNode(prev, cur *api.Node) {
	before, after := state.NodeName(prev), state.NodeName(cur)
	if before == after {
		return
	}
	if i, listed := slices.BinarySearch(x.nodesByName[before], prev.GetId()); listed {
		if x.nodesByName[before] = slices.Delete(x.nodesByName[before], i, i+1); len(x.nodesByName[before]) == 0 {
			delete(x.nodesByName, before)
		}
	}
	if cur != nil {
		i, _ := slices.BinarySearch(x.nodesByName[after], cur.GetId())
		x.nodesByName[after] = slices.Insert(x.nodesByName[after], i, cur.GetId())
	}
}

func (x *Index) applyClaim(prev, cur *api.Resource) {
	c, ok := state.VolumeClaimOf(cmp.Or(cur, prev))
	if !ok {
		return
	}
	bySource := x.bySource
	if isRecord(c) {
		bySource = x.leftBySource
	}
	if bySource[c.Source] == nil {
		bySource[c.Source] = map[string]*skep.VolumeClaim{}
	}
	claims := bySource[c.Source]
	if cur != nil {
		claims[cur.GetId()] = c
	} else if delete(claims, prev.GetId()); len(claims) == 0 {
		delete(bySource, c.Source)
	}
}

// all returns the claims that decide placement, in a fixed order.
func (x *Index) all() []*skep.VolumeClaim { return sorted(x.bySource) }

// records returns the records of the copies that slots have left, in a fixed order.
func (x *Index) records() []*skep.VolumeClaim { return sorted(x.leftBySource) }

func sorted(bySource map[string]map[string]*skep.VolumeClaim) []*skep.VolumeClaim {
	var all []*skep.VolumeClaim
	for _, byID := range bySource {
		all = slices.AppendSeq(all, maps.Values(byID))
	}
	slices.SortFunc(all, compareClaims)
	return all
}

func ofJob(c *skep.VolumeClaim) bool { return c.GetSlot() == 0 }

// keyOf returns the fields that identify the claim of t to m. All tasks of a job share a claim.
func keyOf(svc *api.Service, t *api.Task, m Mount) *skep.VolumeClaim {
	key := &skep.VolumeClaim{Source: m.Source, Service: store.NameOf(svc)}
	if !model.Job(svc.GetSpec()) {
		key.Slot = t.GetSlot()
	}
	return key
}

// own returns the claim of the slot of t to m, or nil.
func (x *Index) own(svc *api.Service, t *api.Task, m Mount) *skep.VolumeClaim {
	return x.current(keyOf(svc, t, m))
}

// current returns the stored claim with the source, service and slot of key, or nil.
func (x *Index) current(key *skep.VolumeClaim) *skep.VolumeClaim {
	return x.bySource[key.Source][state.VolumeClaimID(keyFor(markFor(key)))]
}

// nodeOf returns the node of a claim, or nil if it was removed.
func (x *Index) nodeOf(s *store.Snapshot, c *skep.VolumeClaim) *api.Node {
	return x.NodeNow(s, Machine{NodeID: c.NodeId, Hostname: c.Hostname, Addr: c.NodeAddr, SwarmdID: c.SwarmdId})
}

// Machine is what a record has kept of a machine.
type Machine struct{ NodeID, Hostname, Addr, SwarmdID string }

// NodeNow returns the node of a recorded machine, or nil if it was removed. A machine that joins again gets a new ID.
func (x *Index) NodeNow(s *store.Snapshot, recorded Machine) *api.Node {
	n, _ := s.Nodes.Get(recorded.NodeID)
	if !model.NodeLost(n) {
		return n
	}
	for _, id := range x.nodesByName[recorded.Hostname] {
		namesake, _ := s.Nodes.Get(id)
		if model.NodeLost(namesake) || !model.HasRuntime(namesake, model.RuntimeContainer) {
			continue
		}
		m := pair.MachineOf(s.Nodes.Get, namesake)
		sameAddr := recorded.Addr != "" && namesake.GetStatus().GetAddr() == recorded.Addr
		if m.Engine == namesake && (sameAddr || m.Swarmd.GetId() == recorded.SwarmdID) {
			return namesake
		}
	}
	return n
}

// follows reports whether a task of svc without a claim goes to the node on which any other slot has claimed m. That is
// true for a job, a service with one replica, and a volume name that differs by slot. Other replicas each have their own
// copy, and follow only the same slot number of another service, as after a rename. [Index.joins] is the exception in a
// project.
func follows(svc *api.Service, m Mount) bool {
	return HasOneReplica(svc) || model.Job(svc.GetSpec()) || m.perSlot
}

// follow chooses among the claims to m for a job, or for a slot that has no claim of its own.
func (x *Index) follow(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) (_ Copy, found bool) {
	type candidate struct {
		Copy
		drawbacks []bool // the most serious first
	}
	var candidates []candidate
	joins := x.joins(s, svc, t, m)
	for _, c := range x.bySource[m.Source] {
		if !follows(svc, m) && !joins && (ofJob(c) || c.Slot != t.GetSlot()) {
			continue
		}
		home := x.CopyOf(s, c)
		owner, exists := s.Services.Named(c.Service)
		excluded := home.Node != nil && !model.MeetsConstraints(home.Node, t.GetSpec().GetPlacement())
		// If constraints keep two services on different nodes, their volumes only share a name, so the claim is ignored.
		// A job still follows the claim, because its purpose is to work on that service's data.
		servesOwner := model.Job(svc.GetSpec()) && !ofJob(c)
		apart := excluded && exists && owner.GetId() != svc.GetId() && !servesOwner
		if apart || home.State == Discarded {
			continue
		}
		idle := owner.GetSpec().GetReplicated().GetReplicas() == 0
		// After a service is renamed, replicas 2 and up prefer the old service's claim for their slot to the group's
		// claim.
		inherited := joins && !exists && c.Slot == t.GetSlot() && c.Slot > 1
		drawbacks := []bool{
			ofJob(c), excluded, !inherited, idle, scaledAway(s, owner, c.Slot), home.State.Contradicted(), owner.GetId() != svc.GetId(),
		}
		candidates = append(candidates, candidate{home, drawbacks})
	}
	if len(candidates) == 0 {
		return Copy{}, false
	}
	return slices.MinFunc(candidates, func(a, b candidate) int {
		return cmp.Or(slices.CompareFunc(a.drawbacks, b.drawbacks, compareBool), cmp.Compare(a.Claim.Slot, b.Claim.Slot),
			cmp.Compare(generation(b.Claim), generation(a.Claim)), compareClaims(a.Claim, b.Claim))
	}).Copy, true
}

// scaledAway reports whether svc, which may be nil, no longer has a replica with this number.
func scaledAway(s *store.Snapshot, svc *api.Service, slot uint64) bool {
	for t := range s.TasksInSlot(svc.GetId(), slot) {
		if t.GetDesiredState() != api.TaskState_REMOVE {
			return false
		}
	}
	return slot != 0
}

// Companions returns the nodes to which other services have moved from the home of t, so that
// services that share a volume also fail over together.
func (x *Index) Companions(s *store.Snapshot, t *api.Task, home Copy) []string {
	if svc, _ := s.Services.Get(t.GetServiceId()); !follows(svc, Mount{}) {
		return nil
	}
	var nodes []string
	for _, c := range x.bySource[home.Claim.Source] {
		if _, left := s.Resources.Get(state.VolumeClaimID(leftOn(home.Claim, c))); left {
			nodes = append(nodes, x.CopyOf(s, c).NodeID())
		}
		if owner, exists := s.Services.Named(c.Service); exists && c.NodeId == home.Claim.NodeId {
			for o := range s.TasksInSlot(owner.GetId(), c.Slot) { // a start-first move has not taken the claim yet
				if occupiesNode(o) && model.Wanted(o.GetDesiredState()) {
					nodes = append(nodes, o.GetNodeId())
				}
			}
		}
	}
	slices.Sort(nodes)
	return nodes
}

func occupiesNode(t *api.Task) bool {
	return t.GetNodeId() != "" && model.HoldsResources(t.GetStatus().GetState())
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func compareClaims(a, b *skep.VolumeClaim) int {
	return cmp.Or(strings.Compare(a.Volume, b.Volume), strings.Compare(a.Service, b.Service),
		cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.State, b.State), strings.Compare(a.NodeId, b.NodeId))
}
