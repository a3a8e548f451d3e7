package stackserver

import (
	"testing"

	"skep/api/skep"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/stack/lookup"
	"skep/internal/stack/stacktest"
)

func TestApplyRecordsTheDeployOfAClientWhenTheLeaderDeclines(t *testing.T) {
	t.Parallel()
	const reason = "the swarm has Docker managers"
	f := stacktest.New(t, 1)
	server := &Server{Planner: f.Planner, Leader: deployserver.New(f.Planner, deployserver.Config{
		Mixed: func() bool { return true },
	})}
	r := f.Request([]*skep.StackPart{stacktest.ServicePart(stacktest.ContainerService("web", "web", 1))})
	r.Options.Deploy, r.Options.Record = &skep.DeployOptions{}, &skep.StackRecord{Id: "first"}

	response, err := server.apply(t.Context(), r)
	if err != nil || response.Reason != reason || response.GetRecorded() != 1 || len(response.Services) != 1 {
		t.Errorf("got %v, %v; want the reason, revision 1 and the written service", response, err)
	}
	if stored := lookup.DeploysOf(f.Store.Read(), "app"); len(stored) > 0 {
		t.Errorf("the leader has stored %v", stored)
	}
}
