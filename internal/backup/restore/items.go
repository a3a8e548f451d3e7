package restore

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/model"
	"skep/store"
)

// This file finds the data that a stored restore replaces, with its claims and its nodes, as they are now.

// itemOf returns the item that d replaces, or nil.
func itemOf(items []*coverage.Item, r *skep.VolumeRestore, d *skep.NodeData) *coverage.Item {
	for _, i := range items {
		// The claims follow a machine that joins again. One that was never reported adopts the volume that is exchanged.
		adopted := !beforeExchange(r) && i.NodeID == r.To.NodeId
		onFrom := r.From != nil && (i.NodeID == r.From.NodeId || i.Hostname == r.From.Hostname && (i.Id == d.Id || adopted))
		if i.Name == d.Name && (onFrom || r.From == nil && i.NodeID != "") {
			return i
		}
	}
	return nil
}

// displaced returns why the plan of r no longer holds, or "".
func displaced(s *store.Snapshot, r *skep.VolumeRestore) string {
	items := coverage.Items(s)
	for _, d := range r.Data {
		if justDeleted(s, r, itemOf(items, r, d)) {
			continue
		}
		taken := slices.ContainsFunc(items, func(i *coverage.Item) bool { return i.Name == d.Name && i.Node.GetId() == r.To.NodeId })
		unplanned := func(c *skep.VolumeClaim) bool { return !slices.Contains(r.Services, c.Service) }
		switch i := itemOf(items, r, d); {
		case i != nil && (r.From == nil || taken && i.Node.GetId() != r.To.NodeId || slices.ContainsFunc(i.Claims, unplanned)):
			return fmt.Sprintf("a service has begun to use %s: run the restore again", coverage.Title(d.Name))
		case r.From != nil && i == nil:
			return unclaimed(r, d)
		case i == nil || i.Node.GetId() == r.To.NodeId:
		default: // its services could not run with their data on two nodes
			for _, o := range groupOf(items, i) {
				if !o.Lost() && !slices.Contains(transfer.RestoredNames(r), o.Name) {
					return fmt.Sprintf("its services now also use %s on node %s: run the restore again", coverage.Title(o.Name), o.Hostname)
				}
			}
		}
	}
	return ""
}

// justDeleted reports whether i, which may be nil, is a removed stack's volume that the plan of r has found missing. The
// stored report of its node can be older than the one that the plan had.
func justDeleted(s *store.Snapshot, r *skep.VolumeRestore, i *coverage.Item) bool {
	ofRemovedStack := r.Stack != "" && r.From == nil
	if !ofRemovedStack || i == nil || i.NodeID != r.To.NodeId {
		return false
	}
	return !slices.ContainsFunc(i.Services, func(name string) bool {
		_, exists := s.Services.Named(name)
		return exists
	})
}

func unclaimed(r *skep.VolumeRestore, d *skep.NodeData) string {
	return fmt.Sprintf("%s is no longer claimed on node %s: run the restore again", coverage.Title(d.Name), r.From.Hostname)
}

// nodesOf returns the nodes on which tasks may use the data of r. A machine that joins again has a new ID, and a
// replica that loses its node gets its claim to another one only after it was placed there.
func nodesOf(s *store.Snapshot, r *skep.VolumeRestore) []string {
	ids, items := []string{r.To.NodeId, cmp.Or(r.From, r.To).NodeId}, coverage.Items(s)
	for _, d := range r.Data {
		i := itemOf(items, r, d)
		if i == nil {
			continue
		}
		ids = append(ids, cmp.Or(i.Node.GetId(), i.NodeID))
		for _, c := range i.Claims {
			svc, _ := s.Services.Named(c.Service)
			for t := range s.TasksInSlot(svc.GetId(), c.Slot) {
				if t.GetNodeId() != "" && model.Wanted(t.GetDesiredState()) {
					ids = append(ids, t.GetNodeId())
				}
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// claimIDs returns the IDs of the claims to the data that r replaces.
func claimIDs(items []*coverage.Item, r *skep.VolumeRestore) []string {
	var ids []string
	for _, d := range r.Data {
		if i := itemOf(items, r, d); i != nil {
			for _, c := range i.Claims {
				ids = append(ids, claims.ID(c))
			}
		}
	}
	return ids
}

// claimsTo returns the claims that get the data of d. They include those that no item has, such as the claim of a
// removed service whose volume is gone, which would otherwise lead its next deploy away from the restored data.
func claimsTo(s *store.Snapshot, items []*coverage.Item, r *skep.VolumeRestore, d *skep.NodeData) (claimed []*skep.VolumeClaim) {
	item := itemOf(items, r, d)
	if item != nil {
		claimed = slices.Clone(item.Claims)
	}
	x := claims.NewIndex(s)
	for _, c := range claims.List(s) {
		if c.Volume != d.Name || claims.StateOf(c).Left() || item != nil && item.Has(c) {
			continue
		}
		at := x.CopyOf(s, c)
		concerned := at.NodeID() == r.To.NodeId || claims.DataID(c) == d.Snapshot.GetDataId()
		inNoItem := !slices.ContainsFunc(items, func(i *coverage.Item) bool { return i.Has(c) })
		// While a machine that has joined again is down, each of its claims counts for the node ID that it names.
		splitOff := slices.Contains(r.ClaimIds, claims.ID(c)) && c.Hostname == r.From.GetHostname() && model.NodeLost(at.Node)
		if concerned && inNoItem || splitOff {
			claimed = append(claimed, c)
		}
	}
	return claimed
}
