package restore

import (
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// stillThere returns an error if a group only seems lost: its engine has no session, but the machine's swarmd has just
// reported the data. Its tasks may still run there, and have later writes than any backup.
func (p *planner) stillThere(group []*coverage.Item) error {
	for _, i := range group {
		if i.Node == nil || !model.NodeLost(i.Node) || i.Missing != "" {
			continue
		}
		swarmd := pair.MachineOf(p.s.Nodes.Get, i.Node).Swarmd
		inventory := claims.NewIndex(p.s).Inventory(i.Node.Id)
		if !model.NodeLost(swarmd) && inventory.GetReport() != nil && inventory.Error == "" {
			return fmt.Errorf("node %s still has %s, and its services may still run there: only its Docker Engine is disconnected; "+
				"'swarmctl cluster health' gives the step that reconnects it", i.Hostname, coverage.Title(i.Name))
		}
	}
	return nil
}

// warnOfSilentNodes names the machines whose data a restored swarm replaces without having heard from them.
func (p *planner) warnOfSilentNodes() {
	if !slices.ContainsFunc(p.claims, claims.FromBackup) || coverage.IsDrill(p.s) {
		return
	}
	for _, n := range claims.NewIndex(p.s).Unheard(p.s) {
		if slices.ContainsFunc(p.plan.Restores, func(r *skep.VolumeRestore) bool { return r.From.GetNodeId() == n.Id }) {
			p.warn("node %s has not connected to the restored swarm; if it still exists, its data may be later than the backup: "+
				"bring it back instead, as 'swarmctl cluster health' says", state.NodeName(n))
		}
	}
}
