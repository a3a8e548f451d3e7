package claims

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/store"
)

// HowToHold tells an operator why a task leaves its data, and how to prevent it.
const HowToHold = "the local-data policy is " + state.LeaveBehind + "; to wait for the node instead, run " +
	"'swarmctl cluster update --local-data hold' or set the service label " + state.LocalDataLabel + "=hold"

// Advice tells an operator what to do about a copy. It is empty if nothing is wrong with it.
func (x *Index) Advice(s *store.Snapshot, c Copy) string {
	host, confirm, release := c.Claim.Hostname, command(s, "confirm", c.Claim), ReleaseCommand(s, c.Claim)
	switch c.State.rule().advice {
	case restoreOrRelease:
		return fmt.Sprintf("restore the volume on %s and run '%s'; to start without the data, run '%s'", host, confirm, release)
	case confirmOrRelease:
		return fmt.Sprintf("to use that volume as it is, run '%s'; to give up the claim, run '%s'", confirm, release)
	case joinOrConfirm:
		return fmt.Sprintf("bring back node %s with its swarmd, or add it again; if it is permanently lost, run '%s' to use the copy on %s",
			x.leftFor(c), confirm, host)
	case chooseCopy:
		return fmt.Sprintf("to use the copy on %s, run '%s'; to use the other one, run '%s'", host, confirm, release)
	case awaitOrConfirm:
		byHand := fmt.Sprintf("check the data on %s, then run '%s'", host, confirm)
		if silent := x.awaitedNodes(s, c); len(silent) > 0 {
			return fmt.Sprintf("wait for swarmd to report from %s; or %s", strings.Join(silent, " and "), byHand)
		}
		return byHand
	case restoreAndRelease:
		return fmt.Sprintf("restore the data if you need it, then run '%s'", release)
	case copyAndRelease:
		return fmt.Sprintf("copy what you need from %s, then run '%s'", host, release)
	case copyAndDiscard:
		return fmt.Sprintf("copy what you need from %s, then %s", host, HowToRemove(s, c))
	case discard:
		if x.descentForgotten(c) {
			return fmt.Sprintf("copy what you need from %s, then %s", host, HowToRemove(s, c))
		}
		if !x.SafeToDelete(s, c) {
			return "keep this copy, which may be the last, until 'swarmctl volume claims' shows the moved data as verified"
		}
		return "to free the space, " + HowToRemove(s, c)
	}
	return ""
}

// Reason says how a copy has come into its state. It is empty if nothing is wrong with it.
func (x *Index) Reason(s *store.Snapshot, c Copy) string {
	claim := c.Claim
	switch c.State {
	case Missing:
		return fmt.Sprintf("volume %s is missing on node %s", claim.Volume, claim.Hostname)
	case Discarded:
		return fmt.Sprintf("volume %s was deleted from node %s", claim.Volume, claim.Hostname)
	case Replaced:
		return fmt.Sprintf("volume %s on node %s was created again, and is not the one that %s used",
			claim.Volume, claim.Hostname, SlotName(claim))
	case Outdated:
		return fmt.Sprintf("%s on node %s is outdated, and node %s has not reported the later copy",
			DataName(claim.Volume), claim.Hostname, x.leftFor(c))
	case Ambiguous:
		return fmt.Sprintf("%s is on node %s and on node %s, and either may be the current copy",
			DataName(claim.Volume), claim.Hostname, state.NodeName(x.twin(s, c)))
	case Unconfirmed:
		if FromBackup(claim) {
			return "the swarm was restored, and the data may have moved since the backup"
		}
		return "the machine has joined again, and may have been rebuilt"
	case Lost:
		return fmt.Sprintf("node %s no longer had the current copy", claim.Hostname)
	case LeftBehind:
		return fmt.Sprintf("it moved to node %s without that data", claim.MovedToHostname)
	case SupersededByMove:
		moved := "the volume was moved to node " + claim.MovedToHostname
		if isBind(claim.Volume) {
			moved = "its files were moved to node " + claim.MovedToHostname
		}
		if x.descentForgotten(c) {
			return moved + ", but the restored swarm cannot tell whether the current copy has all of that data"
		}
		if !x.SafeToDelete(s, c) {
			return moved + ", but no node confirms that it has that data"
		}
		return moved
	case SupersededByRestore:
		return fmt.Sprintf("a backup was restored on node %s, and this copy may have later writes, "+
			"or be the only one if backups leave it out", claim.MovedToHostname)
	case MarkedAsLeft:
		return fmt.Sprintf("%s has gone on to node %s, with or without that data", SlotName(claim), claim.MovedToHostname)
	}
	return ""
}

// leftFor returns the hostname of the node to which the slot has gone, according to the mark on the copy c.
func (x *Index) leftFor(c Copy) string {
	return markOf(x.Volume(c.NodeID(), c.volume()), c.Claim).GetLeftFor()
}

// awaitedNodes names the nodes whose reports would settle an unconfirmed copy.
func (x *Index) awaitedNodes(s *store.Snapshot, c Copy) []string {
	if isBind(c.Claim.Volume) && !c.verified || !pair.MachineOf(s.Nodes.Get, c.Node).Paired() {
		return nil
	}
	if !c.verified {
		return []string{c.Claim.Hostname}
	}
	var names []string
	for _, n := range x.Unheard(s) {
		names = append(names, state.NodeName(n))
	}
	return names
}

// ReleaseCommand returns the command that releases c.
func ReleaseCommand(s *store.Snapshot, c *skep.VolumeClaim) string { return command(s, "release", c) }

// ConfirmCommand returns the command that confirms c.
func ConfirmCommand(s *store.Snapshot, c *skep.VolumeClaim) string { return command(s, "confirm", c) }

// HowToMove returns the steps that take the data of c to another node.
func HowToMove(s *store.Snapshot, c *skep.VolumeClaim) string {
	if svc, _ := s.Services.Named(c.Service); isBind(c.Volume) && StackOf(svc) != "" {
		return fmt.Sprintf("deploy with constraints that allow both nodes, run 'swarmctl stack move %s --to NODE'", escape.Argument(StackOf(svc)))
	}
	if isBind(c.Volume) {
		return fmt.Sprintf("scale %s to 0, copy the data, run '%s'", c.Service, ReleaseCommand(s, c))
	}
	return fmt.Sprintf("deploy with constraints that allow both nodes, run 'swarmctl volume move %s --from %s --to NODE'",
		escape.Argument(c.Volume), nodeRef(s, c))
}

func command(s *store.Snapshot, verb string, c *skep.VolumeClaim) string {
	return fmt.Sprintf("swarmctl volume %s %s --node %s", verb, escape.Argument(c.Volume), nodeRef(s, c))
}

func nodeRef(s *store.Snapshot, c *skep.VolumeClaim) string {
	claimed := &api.Node{Id: c.NodeId, Description: &api.NodeDescription{Hostname: c.Hostname}} // it may have been removed
	return pair.Ref(s.Nodes.All(), claimed)
}
