package insight_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/insight"
	"skep/internal/state/pair"
)

func TestAuthorizationPluginWarnsOnManagersOnly(t *testing.T) {
	t.Parallel()
	s := draw(t, "a leader\nb voter\nc voter\nengine\nworker")
	for _, n := range s.nodes[3:] {
		n.Description.Engine.Plugins = []*api.PluginDescription{{Type: "Authorization", Name: "opa"}}
	}
	s.nodes[0].Role = api.NodeRole_MANAGER
	s.nodes[0] = pair.WithRecord(s.nodes[0], pair.Record{Engine: "id-engine"})
	s.nodes[3] = pair.WithRecord(s.nodes[3], pair.Record{Swarmd: "id-a", Manager: true})

	r := insight.EvaluateHealth(now(), s.raft, s.cluster, slices.Values(s.nodes))
	if len(r.Problems) != 1 || r.State != skep.ClusterHealthResponse_WARNING {
		t.Fatalf("got %v, want one warning", r)
	}
	if p := r.Problems[0]; !strings.Contains(p.What, "manager engine bypass") || !strings.Contains(p.Why, "opa") {
		t.Errorf("got %v, want the manager and its plugin", p)
	}
}
