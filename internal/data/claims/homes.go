package claims

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Home is the place of some of a task's data.
type Home struct {
	Copy
	// Found means that the node has reported the volume, and no slot has claimed it. Claim is then synthetic, and not
	// stored.
	Found bool
	// Held means that the task waits for this data, rather than starting without it. [Index.Homes] lists the reasons.
	Held bool
}

// Homes returns the places of the data of t. The first home decides the node. The claims of the task's own slot come
// first, then the claims of other slots (those with Held first), then those of jobs, and last the unclaimed volumes.
//
// The task waits for a home if its service [WaitsForData], or if a move or a restore requires it (blockedByMove,
// blockedByRestore). Unless the service has chosen leave-behind by its own label, the task also waits for an [Outdated] or
// [Ambiguous] copy. So does a task without a claim of its own that follows a service which waits for its data.
func (x *Index) Homes(s *store.Snapshot, t *api.Task) []Home {
	svc, _ := s.Services.Get(t.GetServiceId())
	var homes []Home
	var unclaimed []Mount
	for _, m := range x.Mounts(s, svc, t) {
		if h, claimed := x.claimed(s, svc, t, m); claimed {
			homes = append(homes, Home{Copy: h})
		} else {
			unclaimed = append(unclaimed, m)
		}
	}
	own := func(h Home) bool {
		return h.Claim.Service == store.NameOf(svc) && h.Claim.Slot == t.GetSlot() && !ofJob(h.Claim)
	}
	holds, settled := WaitsForData(s, svc), slices.ContainsFunc(homes, own)
	for i, h := range homes {
		owner, _ := s.Services.Named(h.Claim.Service)
		followsHeld := !settled && !ofJob(h.Claim) && WaitsForData(s, owner)
		undecided := h.State.rule().start == waitsUnlessLeaveBehind
		heldByDefault := !choseLeaveBehind(svc) && (followsHeld || undecided)
		homes[i].Held = holds || heldByDefault || blockedByMove(s, t, h) || blockedByRestore(s, t, h)
	}
	slices.SortStableFunc(homes, func(a, b Home) int {
		return cmp.Or(compareBool(!own(a), !own(b)), compareBool(ofJob(a.Claim), ofJob(b.Claim)),
			compareBool(!a.Held, !b.Held))
	})
	var preferredNodeID string
	if len(homes) > 0 {
		preferredNodeID = homes[0].NodeID()
	}
	for _, h := range x.find(s, svc, t, unclaimed, preferredNodeID) {
		h.Held = holds
		homes = append(homes, h)
	}
	return homes
}

// choseLeaveBehind reports whether a label of svc itself sets the local-data policy leave-behind, whose stored value is "move".
func choseLeaveBehind(svc *api.Service) bool {
	return state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations()) == state.LocalDataMove
}

// claimed returns the claim that places m for t: that of its own slot, or else one that it follows.
func (x *Index) claimed(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) (Copy, bool) {
	if c := x.own(svc, t, m); c != nil && !ofJob(c) {
		if h := x.CopyOf(s, c); h.State != Discarded {
			return h, true
		}
	}
	return x.follow(s, svc, t, m)
}

// DiscardedFor returns the claims that would place t if their volumes had not been deleted on purpose.
func (x *Index) DiscardedFor(s *store.Snapshot, svc *api.Service, t *api.Task) []Copy {
	var homes []Copy
	for _, m := range x.Mounts(s, svc, t) {
		if c := x.own(svc, t, m); c != nil {
			if h := x.CopyOf(s, c); h.State == Discarded {
				homes = append(homes, h)
			}
		}
	}
	return homes
}

// find returns the existing volumes for mounts without a claim, such as external volumes. If several nodes have a
// volume, it prefers preferredNodeID, then the node with most of the task's other volumes, then a node where t can
// start.
func (x *Index) find(s *store.Snapshot, svc *api.Service, t *api.Task, mounts []Mount, preferredNodeID string) []Home {
	var copies [][]*api.Node
	count := map[*api.Node]int{}
	for _, m := range mounts {
		nodes := x.copiesFor(s, svc, t, m)
		for _, n := range nodes {
			count[n]++
		}
		copies = append(copies, nodes)
	}
	var homes []Home
	for i, m := range mounts {
		if len(copies[i]) == 0 {
			continue
		}
		n := slices.MinFunc(copies[i], func(a, b *api.Node) int {
			return cmp.Or(compareBool(a.GetId() != preferredNodeID, b.GetId() != preferredNodeID), cmp.Compare(count[b], count[a]),
				compareBool(!canStart(s, a, t), !canStart(s, b, t)))
		})
		homes = append(homes, Home{Claim: claimOn(s, n, m, keyOf(svc, t, m)), Node: n, Found: true})
	}
	return homes
}

// copiesFor returns the nodes that meet the constraints of t and have an unclaimed volume for m. It returns nil for
// replicas 2 and up outside a group, and for the tasks of a parallel job, so that these tasks spread over the nodes.
// That exception does not apply if each slot has its own volume name.
func (x *Index) copiesFor(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) []*api.Node {
	laterReplica := !follows(svc, m) && t.GetSlot() != 1 && !x.joins(s, svc, t, m)
	if laterReplica || IsParallelJob(svc) && !m.perSlot {
		return nil
	}
	nodes := slices.DeleteFunc(x.Unclaimed(s, m), func(n *api.Node) bool {
		return !model.MeetsConstraints(n, t.GetSpec().GetPlacement())
	})
	outdated := func(n *api.Node) bool { return x.Volume(n.GetId(), m.NameOn(n)).GetLeftByOtherSwarm() }
	if current := slices.DeleteFunc(slices.Clone(nodes), outdated); len(current) > 0 {
		return current
	}
	return nodes
}

// Unclaimed returns the nodes with a volume for m that no slot has claimed, left behind or released.
func (x *Index) Unclaimed(s *store.Snapshot, m Mount) []*api.Node {
	return slices.DeleteFunc(x.NodesWithInventory(s), func(n *api.Node) bool {
		v := x.Volume(n.GetId(), m.NameOn(n))
		return v == nil || len(v.GetRecord().GetMarks()) > 0 || x.Successor(s, n) != n ||
			x.leftOnNode(s, m.Source, n) || x.ClaimedOn(s, m.Source, n)
	})
}

// leftOnNode reports whether there is a record that a slot left the volume of a source behind on n.
func (x *Index) leftOnNode(s *store.Snapshot, source string, n *api.Node) bool {
	for _, c := range x.leftBySource[source] {
		if !c.Lost && x.nodeOf(s, c) == n {
			return true
		}
	}
	return false
}

// IsParallelJob reports whether svc is a replicated job that runs several tasks at a time.
func IsParallelJob(svc *api.Service) bool {
	job := svc.GetSpec().GetReplicatedJob()
	return min(job.GetMaxConcurrent(), job.GetTotalCompletions()) > 1
}

// Awaited returns a synthetic claim for each unclaimed volume that a pending task waits for.
func (x *Index) Awaited(s *store.Snapshot) []*skep.VolumeClaim {
	var found []*skep.VolumeClaim
	for t := range s.Tasks.All() {
		if t.GetNodeId() != "" || !model.Wanted(t.GetDesiredState()) || !MayHaveLocalData(t.GetSpec()) {
			continue
		}
		for _, h := range x.Homes(s, t) {
			if h.Found && h.Held {
				found = append(found, h.Claim)
			}
		}
	}
	return found
}
