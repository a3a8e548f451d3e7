package takeover

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/store"
)

// holdNotice names the services that will wait for the node with their data once the swarm has the policy hold, and
// that would fail over under Docker. It returns "" if there are none.
func holdNotice(s *store.Snapshot) string {
	for cluster := range s.Clusters.All() {
		if state.LocalDataPolicyOf(cluster.GetSpec().GetAnnotations()) != "" {
			return ""
		}
	}
	var waiting []string
	for svc := range s.Services.All() {
		if state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations()) != "" {
			continue
		}
		for t := range s.TasksOf(svc.GetId()) {
			if t.GetNodeId() != "" && len(claims.Mounts(svc, t)) > 0 && claims.CanLeave(s, svc, t.GetNodeId()) {
				waiting = append(waiting, store.NameOf(svc))
				break
			}
		}
	}
	if len(waiting) == 0 {
		return ""
	}
	slices.Sort(waiting)
	return fmt.Sprintf("If the node with their data fails or is drained, these services will wait for it, and no longer start elsewhere with an "+
		"empty volume: %s. To let one fail over, give it the label %s", strings.Join(waiting, ", "), state.LeaveBehindLabel)
}

// holdByDefault gives the swarm the policy of a new swarm, unless its user has chosen one.
func holdByDefault(tx *store.Tx) error {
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
