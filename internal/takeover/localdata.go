package takeover

import (
	"slices"

	"skep/api/skep"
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

// claimsWarning names the claims that lose their effect in a revert, or returns "".
func claimsWarning(s *store.Snapshot) string {
	claimed := claims.List(s)
	if len(claimed) == 0 {
		return ""
	}
	return "Docker ignores volume claims, so only a constraint keeps these tasks with their data: " +
		claims.Summary(claimed)
}
