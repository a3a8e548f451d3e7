package claims

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// An engine can reconnect to a restored swarm without its swarmd, as that of a former manager does. Only the swarmd can tell
// whether the machine's copy of some data is still the current one, so this wait has no time limit.

// UnheardMachine is a machine whose engine has returned to a restored swarm, and whose swarmd has not reported.
type UnheardMachine struct {
	Engine *api.Node
	// Home is the waiting task's claim to data on that machine. It is nil if the task has none there.
	Home *Home
}

// AwaitedMachine returns the machine that must report before t starts, or nil.
func (x *Index) AwaitedMachine(s *store.Snapshot, t *api.Task) *UnheardMachine {
	if !MayHaveLocalData(t.GetSpec()) {
		return nil
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	if len(x.Mounts(s, svc, t)) == 0 {
		return nil
	}
	homes := x.Homes(s, t)
	for _, h := range homes {
		if x.awaitsOwnReport(s, h.Copy) {
			return &UnheardMachine{Engine: h.Node, Home: &h}
		}
	}
	if len(homes) > 0 && (homes[0].Held || canStart(s, homes[0].Node, t)) {
		return nil
	}
	// The task may go to any node. One that has not reported may have its data, or an outdated copy of it.
	for _, n := range x.NodesWithInventory(s) {
		i := x.Inventory(n.GetId())
		unheard := i.Restored && i.Report == nil
		if unheard && canStart(s, n, t) && !hasHomeOn(homes, n) {
			return &UnheardMachine{Engine: n}
		}
	}
	return nil
}

func hasHomeOn(homes []Home, n *api.Node) bool {
	return slices.ContainsFunc(homes, func(h Home) bool { return h.Node == n })
}

// awaitsOwnReport reports whether c is known only from the backup, on a machine that is up and has had a swarmd.
func (x *Index) awaitsOwnReport(s *store.Snapshot, c Copy) bool {
	if !FromBackup(c.Claim) || model.NodeLost(c.Node) || x.Inventory(c.NodeID()).GetReport() != nil {
		return false
	}
	wasPaired := c.Claim.SwarmdId != "" && c.Claim.SwarmdId != c.Claim.NodeId
	return wasPaired || pair.MachineOf(s.Nodes.Get, c.Node).Paired()
}

// Reason says why the task waits.
func (m *UnheardMachine) Reason() string {
	silent := fmt.Sprintf("swarmd on node %s has not reported since the swarm was restored", state.NodeName(m.Engine))
	if m.Home == nil {
		return silent + ", and that node may have the task's data"
	}
	return fmt.Sprintf("%s, so its copy of %s may be outdated", silent, DataName(m.Home.Claim.Volume))
}

// Advice tells an operator how the wait ends.
func (m *UnheardMachine) Advice(s *store.Snapshot) string {
	bringBack := fmt.Sprintf("bring back swarmd on %s, as 'swarmctl cluster health' says", state.NodeName(m.Engine))
	if m.Home == nil {
		return fmt.Sprintf("%s; to start without that node, run 'swarmctl node update --availability pause %s'",
			bringBack, escape.Argument(pair.Ref(s.Nodes.All(), m.Engine)))
	}
	return fmt.Sprintf("%s; to use that copy as it is, run '%s'", bringBack, ConfirmCommand(s, m.Home.Claim))
}
