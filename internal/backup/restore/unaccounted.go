package restore

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Unaccounted returns an obstacle for all saved data that is gone without a claim, so that [Plan] cannot know of it.
// latest is the manifest of the latest run, or nil.
func Unaccounted(s *store.Snapshot, snapshots []*skep.BackupSnapshot, latest *skep.BackupManifest) []string {
	p := newPlanner(s, snapshots, &skep.PlanVolumeRestoresRequest{})
	named := map[string]bool{}
	name := func(snapshot *skep.BackupSnapshot, why string) {
		if named[snapshot.DataId] || p.accountedFor(snapshot) {
			return
		}
		named[snapshot.DataId] = true
		command := "swarmctl volume restore " + escape.Argument(snapshot.Name)
		if containsOutput(snapshot) {
			command = coverage.FetchCommand(snapshot.Name)
		}
		p.refuse(fmt.Errorf("%s of node %s has a backup, but %s: to bring it back, run '%s --snapshot %.*s'",
			coverage.Title(snapshot.Name), snapshot.Hostname, why, command, shortID, snapshot.Id))
	}
	for _, saved := range latest.GetData() {
		series := p.series(saved.Name, saved.Id)
		unwanted := saved.Exempt != "" && !coverage.IsOutput(saved.Name) // a stopped service keeps its last output
		if len(series) == 0 || unwanted || saved.Name == coverage.StateName {
			continue
		}
		n, _ := s.Nodes.Get(saved.NodeId)
		switch forgotten := coverage.Result(s, saved.Id).SavedAt == nil; {
		case forgotten: // as after a restore of an earlier state
			name(last(series), "the swarm has no record of it")
		case model.NodeLost(n) && p.listedWithoutClaim(saved.Name):
			name(last(series), "its node is lost")
		}
	}
	// The next run's manifest lacks a folder whose service has found no other node.
	seen := map[string]bool{}
	for _, snapshot := range slices.Backward(p.snapshots) {
		if seen[snapshot.Name] || !restic.Good(snapshot) || snapshot.Foreign {
			continue
		}
		seen[snapshot.Name] = true
		hasItem := slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return claims.Within(snapshot.Name, i.Name) })
		if !hasItem && p.awaitedByTask(snapshot.Name) {
			name(snapshot, "its service runs on no node")
		}
	}
	return p.plan.Obstacles
}

// accountedFor reports whether the swarm has the data of a snapshot, has a claim to it, or has just restored it.
func (p *planner) accountedFor(snapshot *skep.BackupSnapshot) bool {
	id := snapshot.DataId
	hasIt := func(i *coverage.Item) bool { // its identity may have changed since
		if i.Id == id {
			return true
		}
		existsUnderSameName := i.Name == snapshot.Name && !i.Lost()
		return existsUnderSameName && (i.Hostname == snapshot.Hostname || p.movedSince(i, snapshot))
	}
	claimsIt := func(c *skep.VolumeClaim) bool {
		return claims.DataID(c) == id || coverage.OutputID(claims.DataID(c)) == id
	}
	restoresIt := func(r *skep.VolumeRestore) bool {
		if n, _ := p.s.Nodes.Get(r.To.GetNodeId()); ended(r) && model.NodeLost(n) { // what it restored is lost again
			return false
		}
		return !givenUp(r) && slices.ContainsFunc(r.Data, func(d *skep.NodeData) bool { return d.Snapshot.GetDataId() == id })
	}
	return slices.ContainsFunc(coverage.All(p.s), hasIt) || slices.ContainsFunc(p.claims, claimsIt) ||
		slices.ContainsFunc(collection.VolumeRestores().All(p.s), restoresIt)
}

// movedSince reports whether i is a folder without a claim whose service a move has brought to its node after a snapshot.
func (p *planner) movedSince(i *coverage.Item, snapshot *skep.BackupSnapshot) bool {
	x := claims.NewIndex(p.s)
	arrivedLater := func(service string) bool { return x.ArrivedAt(i.NodeID, service).After(snapshot.Time.AsTime()) }
	return len(i.Claims) == 0 && slices.ContainsFunc(i.Services, arrivedLater)
}

// listedWithoutClaim reports whether a service wants a folder saved to which it has no claim, as if it only reads it.
func (p *planner) listedWithoutClaim(folder string) bool {
	claimed := slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return i.Name == folder && len(i.Claims) > 0 })
	return !claimed && len(p.listing(folder)) > 0
}

// awaitedByTask reports whether a service that wants a folder saved has a task without a node.
func (p *planner) awaitedByTask(folder string) bool {
	for _, svc := range p.listing(folder) {
		for t := range p.s.TasksOf(svc.GetId()) {
			if t.GetNodeId() == "" && model.Wanted(t.GetDesiredState()) {
				return true
			}
		}
	}
	return false
}

// listing returns the services that mount a folder and want it saved.
func (p *planner) listing(folder string) (services []*api.Service) {
	if !path.IsAbs(folder) {
		return nil
	}
	mountsIt := func(m *api.Mount) bool { return m.GetType() == api.Mount_BIND && path.Clean(m.GetSource()) == folder }
	for svc := range p.s.Services.All() {
		if claims.Listed(svc, folder) && slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), mountsIt) {
			services = append(services, svc)
		}
	}
	return services
}
