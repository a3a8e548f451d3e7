package move

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A swarm that is restored from before a move has the former pins. The marks on the nodes bring its claims to the
// current copies, and this file has the pins follow. They also follow the claims to a machine that has joined again.

// mayShowForgottenMove reports whether a change can give [step.followForgottenMove] something to do.
func mayShowForgottenMove(c store.Change) bool {
	before, _ := c.Old.(*api.Resource)
	after, _ := c.New.(*api.Resource)
	if claim, isClaim := state.VolumeClaimOf(after); isClaim {
		former, existed := state.VolumeClaimOf(before)
		changedNode := existed && former.NodeId != claim.NodeId
		return claims.InDoubt(claim) || changedNode
	}
	current, _ := state.InventoryOf(after)
	if len(current.GetReport().GetMoveRecords()) == 0 {
		return false
	}
	former, _ := state.InventoryOf(before)
	same := func(a, b *skep.ReportedVolume) bool { return proto.Equal(a, b) }
	return !slices.EqualFunc(former.GetReport().GetMoveRecords(), current.Report.MoveRecords, same)
}

// followForgottenMove changes the pin of one service that has been moved since the backup of its swarm.
func (p step) followForgottenMove() {
	var v *survey
	for _, svc := range slices.SortedFunc(p.Snapshot.Services.All(), byName) {
		from := pin.Node(svc.Spec.GetTask())
		if from == "" || !movesPin(p.Snapshot, svc, from) {
			continue
		}
		if v == nil {
			v = newSurvey(p.Snapshot)
		}
		to := v.movedSinceBackup(svc, from)
		if to == "" {
			continue
		}
		if p.Full() || mounts.Repin(p.Snapshot, p.Out, []string{store.NameOf(svc)}, from, to, stopReason(nil)) {
			p.Again()
			return
		}
	}
}

// otherNodeOf returns the node that has all claims of a service, if its pin to from must follow them, or "".
func (v *survey) otherNodeOf(claimed []*skep.VolumeClaim, from string) string {
	to := claimed[0].NodeId
	_, exists := v.s.Nodes.Get(to)
	allThere := !slices.ContainsFunc(claimed, func(c *skep.VolumeClaim) bool { return c.NodeId != to })
	if !exists || !allThere || to == from {
		return ""
	}
	pinned, _ := v.s.Nodes.Get(from)
	if model.NodeLost(pinned) || slices.ContainsFunc(claimed, claims.InDoubt) {
		return to
	}
	return ""
}

// movedSinceBackup returns the node to which a forgotten move has taken a service that is pinned to from, or "".
// Its claims decide. Without any, the nodes' records of its arrival do.
func (v *survey) movedSinceBackup(svc *api.Service, from string) string {
	claimed := v.mountedClaims(svc)
	if len(claimed) > 0 {
		return v.otherNodeOf(claimed, from)
	}
	// A move stores the pin after the time that it records, so only a forgotten one is later.
	to, latest := "", mounts.RecordedAt(v.s, svc)
	for _, n := range v.index.NodesWithInventory(v.s) {
		if arrived := v.index.ArrivedAt(n.Id, store.NameOf(svc)); arrived.After(latest) {
			to, latest = n.Id, arrived
		}
	}
	if to == from {
		return ""
	}
	return to
}
