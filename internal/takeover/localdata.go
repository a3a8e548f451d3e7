package takeover

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/store"
)

// checkLocalData names the services that a failover would part from their data. s is the state after
// an election, in which the scheduler has recorded the claims.
func (r *Report) checkLocalData(s *store.Snapshot) {
	exposed := slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		svc, _ := s.Services.Named(c.Service)
		return !claims.InUse(c) || claims.Holds(s, svc) || !claims.CanLeave(s, svc, c.NodeId)
	})
	if len(exposed) > 0 {
		r.warn("these tasks would leave their data behind if their node fails or is drained: %s: %s",
			claims.Summary(exposed), claims.HowToHold)
	}
}

// holdOnSingleMachine gives a swarm of one machine the policy of a new swarm, unless its user has chosen one. A larger
// swarm keeps Docker's behaviour, because its services may rely on a failover, as with a volume that is really on NFS.
func holdOnSingleMachine(tx *store.Tx) error {
	if machines := slices.Collect(pair.Machines(tx.Nodes.Get, tx.Nodes.All())); len(machines) > 1 {
		return nil
	}
	for _, cluster := range slices.Collect(tx.Clusters.All()) {
		if state.LocalDataPolicyOf(cluster.GetSpec().GetAnnotations()) != "" {
			continue
		}
		cluster = proto.CloneOf(cluster)
		labels := map[string]string{state.LocalDataLabel: string(state.LocalDataHold)}
		proto.Merge(cluster, &api.Cluster{Spec: &api.ClusterSpec{Annotations: &api.Annotations{Labels: labels}}})
		if err := tx.Update(cluster); err != nil {
			return err
		}
	}
	return nil
}

// claimsWarning names the claims that lose their effect in a revert, or returns "".
func claimsWarning(s *store.Snapshot) string {
	claimed := claims.List(s)
	if len(claimed) == 0 {
		return ""
	}
	return "Docker ignores volume claims, so only a constraint keeps these tasks with their data: " +
		claims.Summary(claimed)
}
