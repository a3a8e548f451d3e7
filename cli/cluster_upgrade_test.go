package cli

import (
	"testing"
	"testing/synctest"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/problem"
	"skep/internal/machine/hostsetup"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
)

// cmd/swarmd has the script in which a swarm is upgraded.

func TestUpgradeNeedsEveryManager(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 3, 0)
		for i := range s.raft.Members {
			s.raft.Members[i].Version = version.String()
		}
		s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE
		s.ctl("cluster", "upgrade").expect(t, ExitFailed, "nothing was changed, because manager host-m3 is not reachable")
	})
}

func TestUpgradeRefusesSeveralManagersThatAreTooFarBehind(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 3, 0)
		for i := range s.raft.Members {
			s.raft.Members[i].Version = version.String()
		}
		s.raft.Members[1].Version = "0.11.0+59bb0a9"
		s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE // it has been upgraded by hand, and refuses the others
		want := featuregate.CheckRollingUpgrade("manager host-m2", "0.11.0+59bb0a9")
		s.ctl("cluster", "upgrade").expect(t, ExitFailed, "nothing was changed, because "+want.Error())
	})
}

func TestUpgradeRefusesOnlyNodesWithTheDockerExecutor(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 4)
		for id, plugins := range map[string][]*api.PluginDescription{
			"m1": {{Type: "Runtime", Name: "process"}},
			"w1": {{Type: "Runtime", Name: "none"}, pair.EnginePlugin()},
			"w2": {{Type: "Network", Name: "overlay"}, {Type: "Volume", Name: "local"}}, // a Docker Engine
			"w3": {{Type: "Runtime", Name: "container"}, {Type: "Volume", Name: "local"}},
			"w4": {{Type: "Runtime", Name: "none"}},
		} {
			s.editNode(id, func(n *api.Node) { n.Description.Engine.Plugins = plugins })
		}
		s.ctl("cluster", "upgrade").expect(t, ExitFailed,
			"nothing was changed, because these nodes run with --executor docker: host-w3\n"+hostsetup.DockerExecutorRemoved)
	})
}

func TestUpgradeBeginsWithASingleManagerThatIsFarBehind(t *testing.T) {
	machines := []*upgradedMachine{{node: &api.Node{Id: "m1"}}, {node: &api.Node{Id: "w1"}}}
	for managerVersion, want := range map[string]string{"0.5.0+b2929b8": "m1", version.String(): "w1"} {
		u := &upgrade{health: &skep.ClusterHealthResponse{
			LeaderNodeId: "m1", Managers: []*skep.ManagerHealth{{NodeId: "m1", Version: managerVersion}},
		}}
		if got := machines[u.nextMachine(machines)].node.Id; got != want {
			t.Errorf("with a manager of %s, %s comes first", managerVersion, got)
		}
	}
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
