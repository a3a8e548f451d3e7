package controlapi

import (
	"context"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// volumeClaims implements skep.VolumeClaimsServer. The scheduler writes the claims.
type volumeClaims struct {
	skep.UnimplementedVolumeClaimsServer
	control *Server
}

// VolumeClaims returns the server that lists and releases the claims to local data.
func (s *Server) VolumeClaims() skep.VolumeClaimsServer { return &volumeClaims{control: s} }

// ListClaims returns all claims.
func (v *volumeClaims) ListClaims(_ context.Context, r *skep.ListClaimsRequest) (*skep.ListClaimsResponse, error) {
	s := v.control.store.Read()
	response := &skep.ListClaimsResponse{Claims: claims.List(s)}
	if stack := r.GetMountsOfStack(); stack != "" {
		response.Mounts = mounts.List(s, stack, response.Claims)
		response.Machines = placement.New(s, claims.NewIndex(s)).Machines(stack)
		response.Release = uint32(featuregate.RecordedRelease(s))
		response.OlderNodes = olderNodes(s)
	}
	return response, nil
}

// olderNodes returns the IDs of the engines that have no swarmd which knows [state.Limits].
func olderNodes(s *store.Snapshot) (ids []string) {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		release := version.ReleaseOf(m.Swarmd.GetDescription().GetEngine().GetEngineVersion())
		isCurrent := m.Paired() && release >= state.LimitsRelease
		if !isCurrent && model.HasRuntime(m.Engine, model.RuntimeContainer) {
			ids = append(ids, m.Engine.GetId())
		}
	}
	return ids
}

// ReleaseClaims deletes the unused claims to a volume on one node, in as many transactions as it takes.
func (v *volumeClaims) ReleaseClaims(
	ctx context.Context, r *skep.ReleaseClaimsRequest,
) (*skep.ReleaseClaimsResponse, error) {
	response := &skep.ReleaseClaimsResponse{}
	for more := true; more; {
		var batch []*skep.VolumeClaim
		err := v.control.store.Update(ctx, func(tx *store.Tx) error {
			claimed, err := releasable(tx.Snapshot, r, response.Released)
			if err != nil {
				return err
			}
			batch, more = claimed[:min(len(claimed), maxTasksPerTx)], len(claimed) > maxTasksPerTx
			return placement.Release(tx, batch)
		})
		if err != nil {
			return nil, err
		}
		response.Released = append(response.Released, batch...)
	}
	return response, nil
}

// releasable returns the claims that r selects, or an error if there are none or r is ambiguous.
// released holds those that earlier transactions of the request have deleted.
func releasable(
	s *store.Snapshot, r *skep.ReleaseClaimsRequest, released []*skep.VolumeClaim,
) ([]*skep.VolumeClaim, error) {
	var unused, used []*skep.VolumeClaim
	var nodes []string
	for _, c := range append(claims.List(s), claims.NewIndex(s).Awaited(s)...) {
		switch onNode := r.GetNode() == "" || r.GetNode() == c.NodeId || r.GetNode() == c.Hostname; {
		case c.Volume != r.GetVolume() || !onNode:
		case claims.InUse(c):
			used = append(used, c)
		default:
			unused, nodes = append(unused, c), append(nodes, c.Hostname+" ("+c.NodeId+")")
		}
	}
	isRecord := func(c *skep.VolumeClaim) bool { return claims.StateOf(c).Left() }
	slices.Sort(nodes)
	switch nodes = slices.Compact(nodes); {
	case len(nodes) == 1 && slices.ContainsFunc(slices.Concat(released, unused), isRecord):
		// Tidying up after one task's move must not send another, which waits for the node, away from its data.
		return slices.DeleteFunc(unused, func(c *skep.VolumeClaim) bool {
			_, exists := s.Services.Named(c.Service)
			return exists && !isRecord(c)
		}), nil
	case len(nodes) == 1:
		return unused, nil
	case len(nodes) > 1:
		return nil, model.Errorf(model.Invalid,
			"volume %.200q has unused claims on several nodes: choose one of %s with --node",
			r.GetVolume(), strings.Join(nodes, ", "))
	case len(used) > 0:
		stop := "service scale " + used[0].Service + "=0"
		if used[0].Slot == 0 {
			stop = "job rm " + used[0].Service
		}
		return nil, model.Errorf(model.Precondition, "the claim is in use by %s: stop the task first, for example with 'swarmctl %s'",
			claims.Summary(used), stop)
	case r.GetNode() != "":
		return nil, model.Errorf(model.NotFound,
			"volume %.200q has no claim on node %.80q; 'swarmctl volume claims' lists them",
			r.GetVolume(), r.GetNode())
	}
	return nil, model.Errorf(model.NotFound,
		"volume %.200q has no claim; 'swarmctl volume claims' lists them", r.GetVolume())
}
