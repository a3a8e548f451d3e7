package cli

import (
	"testing"
	"testing/synctest"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/problem"
)

// cmd/swarmd has the script in which a swarm is upgraded.

func TestUpgradeNeedsEveryManager(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 3, 0)
		s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE
		s.ctl("cluster", "upgrade").expect(t, ExitFailed, "nothing was changed, because manager host-m3 is not reachable")
	})
}

func TestUpgradeStopsOnlyAtNewFaults(t *testing.T) {
	report := func(kind problem.Kind, object string) *skep.ClusterHealthResponse {
		return &skep.ClusterHealthResponse{Problems: []*skep.Problem{{Id: kind.ID(object), What: object, Severity: skep.Problem_WARNING}}}
	}
	before := report(problem.ServiceFailing, "old")
	for _, c := range []struct {
		now  *skep.ClusterHealthResponse
		want string
	}{
		{before, ""},
		{report(problem.ServiceFailing, "web"), "web"},
		{report(problem.SwarmdDown, "w1"), "w1"},
		{report(problem.AnonymousData, "db"), ""},
	} {
		if got := newFault(before, c.now); got != c.want {
			t.Errorf("%v: got %q, want %q", c.now, got, c.want)
		}
	}
}
