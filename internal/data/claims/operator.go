package claims

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file has the events with which an operator decides about a copy.

// Confirmed returns the writes that make the volume named in r the current copy for its claims. It fails if the reports
// in latest, which may be newer than those in s, show that the volume is missing. The volume keeps its identity in
// backups only if the report verifies the old claim. Otherwise its backups start a new history.
func (x *Index) Confirmed(s *store.Snapshot, latest *Index, r *skep.ConfirmClaimsRequest, now time.Time) (Writes, error) {
	copies, err := x.toConfirm(s, r)
	if err != nil {
		return Writes{}, err
	}
	var w Writes
	for _, c := range copies {
		if c.Node == nil {
			return Writes{}, model.Errorf(model.Precondition, "node %s was removed: join it again, or run '%s'",
				c.Claim.Hostname, ReleaseCommand(s, c.Claim))
		}
		next := x.movedTo(s, c.Claim, c.Node, now)
		if latest.Gone(Copy{Claim: next, Node: c.Node}) {
			return Writes{}, model.Errorf(model.Precondition,
				"node %s has no volume %s: restore it first, or start without the data with '%s'",
				next.Hostname, next.Volume, ReleaseCommand(s, c.Claim))
		}
		next.Seen = c.Claim.Seen // without a report, the volume may not have been created yet
		if latest.CopyOf(s, c.Claim).verified {
			keepIdentity(next, c.Claim)
		}
		w.put = append(w.put, next)
	}
	return w, nil
}

// toConfirm returns the copies that r names, which must be on one node.
func (x *Index) toConfirm(s *store.Snapshot, r *skep.ConfirmClaimsRequest) ([]Copy, error) {
	var copies []Copy
	var nodes []string
	for _, claim := range x.all() {
		c := x.CopyOf(s, claim)
		onNode := slices.Contains([]string{"", claim.NodeId, c.NodeID(), claim.Hostname}, r.GetNode())
		if claim.Volume == r.GetVolume() && onNode {
			copies = append(copies, c)
			nodes = append(nodes, claim.Hostname+" ("+c.NodeID()+")")
		}
	}
	slices.Sort(nodes)
	switch nodes = slices.Compact(nodes); {
	case len(nodes) == 0:
		return nil, model.Errorf(model.NotFound,
			"volume %.200q has no such claim; 'swarmctl volume claims' lists them", r.GetVolume())
	case len(nodes) > 1:
		return nil, model.Errorf(model.Invalid, "volume %.200q has claims on several nodes: choose one of %s with --node",
			r.GetVolume(), strings.Join(nodes, ", "))
	}
	return copies, nil
}

// Released returns the writes that delete the given claims and records. The nodes mark the copies as released, so that
// no report rebuilds the claims. For a synthetic claim (see [Home]), the mark keeps the unclaimed volume from attracting
// tasks.
func (x *Index) Released(s *store.Snapshot, released []*skep.VolumeClaim) Writes {
	w := Writes{put: x.pinnedIdentities(s, released), remove: released, releases: map[string][]*skep.VolumeStamp{}}
	stamp := func(nodeID, volume, volumeID string, mark *skep.VolumeMark) {
		mark.Released = true
		w.releases[nodeID] = append(w.releases[nodeID], &skep.VolumeStamp{Volume: volume, VolumeId: volumeID, Mark: mark})
	}
	moves := collection.VolumeMoves().All(s)
	for _, claim := range released {
		c := x.CopyOf(s, claim)
		// A user who copies a folder by hand stops the stack and releases the claim before any move is recorded. Such a
		// folder gets a mark too, so that the folder counts as outdated once the slot has a claim elsewhere.
		svc, _ := s.Services.Named(claim.Service)
		mayBeCopiedByHand := state.StackStopped(svc.GetSpec())
		hasNoMarks := isBind(claim.Source) && !x.hasMoved(moves, claim.Service) && !mayBeCopiedByHand
		if c.State == Lost || hasNoMarks {
			continue
		}
		mark := markFor(claim)
		if c.State.Left() {
			mark.Generation, mark.LeftFor = claim.Generation, claim.MovedToHostname
		}
		if c.Node != nil && pair.MachineOf(s.Nodes.Get, c.Node).Paired() {
			stamp(c.NodeID(), c.volume(), claim.VolumeId, mark)
		}
		if c.State.Left() {
			continue
		}
		for nodeID, i := range x.inventories { // or an earlier copy would take the place of the claim
			v := i.volumes[claim.Volume]
			if earlier := markOf(v, claim); earlier != nil && !earlier.Released && earlier.Generation < mark.Generation {
				stamp(nodeID, v.Name, v.Record.Id, proto.CloneOf(earlier))
			}
		}
	}
	return w
}

// Discarded returns the writes that delete the records of a copy which has just been deleted. The caller passes the
// result of [Index.DeletableRecords], or the claims themselves if no service mounts the volume any more.
func (x *Index) Discarded(s *store.Snapshot, records []*skep.VolumeClaim) Writes {
	return Writes{put: x.pinnedIdentities(s, records), remove: records}
}
