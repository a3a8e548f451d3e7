package restore

import (
	"fmt"
	"path"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/service/pin"
	"skep/internal/sys/escape"
	"skep/model"
)

// nameExcluded says how to start the services that will wait for a folder which their labels leave out of backups.
// No restore creates it, because an application may delete its records of the files that an empty folder lacks.
func (p *planner) nameExcluded() {
	index := claims.NewIndex(p.s)
	for _, c := range p.claims {
		at := slices.IndexFunc(p.plan.Restores, func(r *skep.VolumeRestore) bool {
			return r.From.GetHostname() == c.Hostname && r.To.NodeId != c.NodeId && slices.Contains(r.Services, c.Service)
		})
		home, _ := p.s.Nodes.Get(c.NodeId)
		folder := &coverage.Item{NodeData: &skep.NodeData{Name: c.Volume}, Node: home}
		isLost := model.NodeLost(home) && p.stillThere([]*coverage.Item{folder}) == nil
		outOfReach := at >= 0 || isLost
		if !outOfReach || !p.awaitsExcluded(index, c) {
			continue
		}
		node := "the nodes that may run the service"
		if at >= 0 {
			node = "node " + p.plan.Restores[at].To.Hostname
		}
		command := claims.ReleaseCommand(p.s, c)
		svc, _ := p.s.Services.Named(c.Service)
		if pinned := pin.First(svc.GetSpec().GetTask().GetPlacement().GetConstraints()); at < 0 && pin.Parse(pinned) == c.NodeId {
			command += fmt.Sprintf(" && swarmctl service update %s --constraint-rm %s", c.Service, escape.Argument(pinned))
		}
		err := fmt.Errorf("folder %s of node %s is left out of backups, so service %s waits for it: "+
			"to start without the data, create the folder on %s, and run '%s'", c.Volume, c.Hostname, c.Service, node, command)
		if p.request.Name == "" && p.request.Stack == "" {
			p.refuse(err)
		} else if at >= 0 && !slices.Contains(p.plan.Warnings, err.Error()) {
			p.warn("%v", err)
		}
	}
}

// awaitsExcluded reports whether c holds a service on its node, for a folder that no backup covers.
func (p *planner) awaitsExcluded(index *claims.Index, c *skep.VolumeClaim) bool {
	isCovered := slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return i.Has(c) })
	if !path.IsAbs(c.Volume) || isCovered {
		return false
	}
	svc, _ := p.s.Services.Named(c.Service)
	return slices.ContainsFunc(index.Homes(p.s, transfer.NextTask(svc, c.Slot)), func(h claims.Home) bool {
		return h.Held && claims.Same(h.Claim, c)
	})
}
