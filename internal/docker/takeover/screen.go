package takeover

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Screen returns an error for a request that is unsupported in a mixed group. The result
// does not depend on which manager leads.
func Screen(request proto.Message) error {
	var feature, reason string
	switch r := request.(type) {
	case *api.CreateVolumeRequest:
		feature, reason = "cluster volumes are", "Docker managers before version 23 cannot store them"
	case interface{ GetSpec() *api.ServiceSpec }:
		if !runsProcess(r.GetSpec()) {
			return nil
		}
		feature, reason = "process services are", "Docker managers cannot schedule them"
	case *skep.PairRequest, *skep.EngineTokenRequest:
		feature, reason = "pairing is", "Docker managers do not support it"
	case *skep.PauseRolloutRequest, *skep.ResumeRolloutRequest:
		feature, reason = "pausing and resuming updates is", "Docker managers do not support it"
	case *skep.CreateDashboardTokenRequest, *skep.RevokeDashboardTokenRequest:
		feature, reason = "dashboard tokens are", "Docker managers do not issue them"
	case *skep.DrainRequest, *skep.RebalanceRequest, *skep.PruneNodesRequest:
		feature, reason = "drain options, rebalancing and pruning are", "Docker managers do not support them"
	case *skep.ClusterHealthRequest:
		feature, reason = "the health report is", "Docker managers do not provide it"
	default:
		return nil
	}
	return model.Errorf(model.Precondition, "%s unavailable until the takeover finishes: %s; see 'swarmctl takeover status'", feature, reason)
}

func runsProcess(spec *api.ServiceSpec) bool {
	return spec.GetTask().GetGeneric().GetKind() == model.ProcessKind
}
