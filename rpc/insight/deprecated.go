package insight

import (
	"iter"
	"time"

	"skep/api"
	"skep/api/skep"
)

// Judge is the former name of EvaluateHealth.
//
// Deprecated: Use [EvaluateHealth].
func Judge(now time.Time, raft Raft, cluster *api.Cluster, nodes iter.Seq[*api.Node]) *skep.ClusterHealthResponse {
	return EvaluateHealth(now, raft, cluster, nodes)
}
