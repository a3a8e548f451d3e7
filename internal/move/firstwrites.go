package move

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// searchRelease is the first release whose swarmd calls a volume empty if it has only the files of a build.
const searchRelease version.Release = 14

// checkFirstWrites returns an error if a service of m, whose tasks have stopped, has begun to keep data in a provisional
// volume since the plan. The move does not have that volume.
func (mv *Mover) checkFirstWrites(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) error {
	if !slices.ContainsFunc(group{services: m.Services}.existing(s), claims.HasProvisional) {
		return nil
	}
	current, err := mv.Current(claims.AskOnly(ctx, []string{m.From.NodeId}))
	if err != nil {
		return err
	}
	index := claims.NewIndex(current)
	if reason := index.Inventory(m.From.NodeId).GetError(); reason != "" {
		return model.Errorf(model.Unavailable, "node %s has not reported its volumes: %s", m.From.Hostname, reason)
	}
	for _, c := range claims.UnstoredWrites(s, current) {
		if slices.Contains(m.Services, c.Service) {
			return model.Errorf(model.Precondition, "its services now also use %s: run the command again", claims.DataName(c.Volume))
		}
	}
	var undecided []*skep.MovedVolume
	for _, svc := range (group{services: m.Services}).existing(s) {
		for _, name := range index.Undecided(current, svc, m.From.NodeId) {
			undecided = append(undecided, &skep.MovedVolume{Name: name})
		}
	}
	return mv.checkUnwritten(ctx, s, m.From, undecided)
}

// checkUnwritten returns an error unless a node has searched its provisional volumes to the end, and found no write.
// For a report, it searches each only for a second.
func (mv *Mover) checkUnwritten(ctx context.Context, s *store.Snapshot, at *skep.MoveEndpoint, volumes []*skep.MovedVolume) error {
	machine, err := transfer.MachineOf(s, at)
	if err != nil {
		return err
	}
	canSearch := version.ReleaseOf(machine.Swarmd.GetDescription().GetEngine().GetEngineVersion()) >= searchRelease
	if !canSearch {
		return nil
	}
	for _, v := range volumes {
		request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Volumes: []*skep.MovedVolume{v}}
		limited, cancel := context.WithTimeout(ctx, inspectTimeout)
		reply, err := ask(limited, s, mv.Nodes, at, request)
		cancel()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(reply.Volumes, func(found *skep.InspectedVolume) bool { return !found.Empty }) {
			return model.Errorf(model.Precondition, "%s may have new files, which node %s has yet to report: run the command again "+
				"in a few minutes, or mount a named volume in its place", claims.DataName(v.Name), at.Hostname)
		}
	}
	return nil
}
