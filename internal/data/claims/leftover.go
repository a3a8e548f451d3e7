package claims

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// Leftover returns the copy of a volume on n that its slots have left. Of several records it returns one that
// makes deleting the copy unsafe, if there is one. The error says why the volume is no leftover.
func (x *Index) Leftover(s *store.Snapshot, n *api.Node, volume string) (Copy, error) {
	var copies []Copy
	for _, claim := range slices.Concat(x.all(), x.records()) {
		if claim.Volume != volume || x.nodeOf(s, claim) != n {
			continue
		}
		switch c := x.CopyOf(s, claim); {
		case c.State.Places():
			return Copy{}, fmt.Errorf("%s has its data in %s on node %s; to give up that claim once no task uses it, run '%s'",
				SlotName(claim), DataName(volume), claim.Hostname, ReleaseCommand(s, claim))
		case x.deletable(c):
			copies = append(copies, c)
		}
	}
	if len(copies) > 0 {
		return slices.MinFunc(copies, func(a, b Copy) int {
			return cmp.Or(compareBool(x.Gone(a), x.Gone(b)), compareBool(x.SafeToDelete(s, a), x.SafeToDelete(s, b)))
		}), nil
	}
	if IsMoveRecord(volume) {
		return Copy{}, fmt.Errorf("%.200q is not a volume: Skep deletes no folder, so remove it on node %s yourself", volume, state.NodeName(n))
	}
	if c, found := x.MarkedCopy(s, n, Mount{Source: volume}); found {
		return c, nil
	}
	v := x.Volume(n.GetId(), volume)
	if marks := v.GetRecord().GetMarks(); len(marks) > 0 { // its claims were released
		return unrecordedCopy(s, n, Mount{Source: volume}, marks[0], evidence{record: true}), nil
	}
	if v.GetLeftByOtherSwarm() {
		return unrecordedCopy(s, n, Mount{Source: volume}, &skep.VolumeMark{Service: "another swarm"}, evidence{record: true}), nil
	}
	return Copy{}, fmt.Errorf("node %s has no copy of volume %.200q that a service has left; 'swarmctl volume ls' lists the volumes",
		state.NodeName(n), volume)
}

// DeletableRecords returns the records that end when a leftover is deleted.
func (x *Index) DeletableRecords(s *store.Snapshot, volume, nodeID string) []*skep.VolumeClaim {
	return slices.DeleteFunc(x.records(), func(record *skep.VolumeClaim) bool {
		c := x.CopyOf(s, record)
		return c.NodeID() != nodeID || record.Volume != volume || !x.deletable(c)
	})
}

// deletable reports whether 'swarmctl volume discard' applies to c. It is false for folders, for claimed or lost copies,
// and for an abandoned volume that is already gone. The record of such a volume is the only evidence that the slot
// started without its data, so the operator must release the record explicitly.
func (x *Index) deletable(c Copy) bool {
	if c.State.rule().deletion == refused || isBind(c.Claim.Volume) {
		return false
	}
	return c.State.Superseded() || !x.Gone(c)
}

// SafeToDelete reports whether every write in c is known to be elsewhere: a node confirms that it has the data that
// was moved from there. If not, c may be the last copy, as when its slot has started empty since.
func (x *Index) SafeToDelete(s *store.Snapshot, c Copy) bool {
	if c.State.rule().deletion != safeOnceArrived || x.descentForgotten(c) {
		return false
	}
	for _, successor := range x.bySource[c.Claim.Source] {
		if DataID(successor) == DataID(c.Claim) && x.CopyOf(s, successor).State == Current {
			return true
		}
	}
	return false
}

// descentForgotten reports whether a restored swarm cannot tell that the current copy has all writes of c, the source of
// a move. During the time that the swarm has forgotten, the slot may have returned to c, or received an older backup.
func (x *Index) descentForgotten(c Copy) bool {
	return c.Claim.LastDescendant != 0 && c.Claim.LastDescendant != generation(x.current(c.Claim))
}

// Loss says what deleting a leftover may lose. It is empty if that loses nothing.
func (x *Index) Loss(s *store.Snapshot, c Copy) string {
	if x.Gone(c) || x.SafeToDelete(s, c) {
		return ""
	}
	what := fmt.Sprintf("volume %s on node %s", c.Claim.Volume, c.Claim.Hostname)
	switch c.State {
	case SupersededByMove:
		return fmt.Sprintf("%s may be the last copy of its data: %s", what, x.Reason(s, c))
	case SupersededByRestore:
		return fmt.Sprintf("%s may have writes that are nowhere else: those since the backup that was restored on node %s, "+
			"or all of them if backups leave it out", what, c.Claim.MovedToHostname)
	}
	return fmt.Sprintf("%s may be the only copy of what %s has written there", what, SlotName(c.Claim))
}

// HowToRemove tells an operator how to get rid of a leftover.
func HowToRemove(s *store.Snapshot, c Copy) string {
	if discardable(s, c) {
		return "run '" + command(s, "discard", c.Claim) + "'"
	}
	return fmt.Sprintf("remove it there and run '%s'", ReleaseCommand(s, c.Claim))
}

// discardable reports whether a swarmd can delete c.
func discardable(s *store.Snapshot, c Copy) bool {
	return !isBind(c.Claim.Volume) && c.Node != nil && pair.MachineOf(s.Nodes.Get, c.Node).Paired()
}
