package cli

import (
	"testing"
	"testing/synctest"

	"skep/api"
	"skep/cli/command"
	"skep/internal/access/featuregate"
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
		s.ctl("cluster", "upgrade").expect(t, command.ExitFailed, "nothing was changed, because manager host-m3 is not reachable")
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
		s.ctl("cluster", "upgrade").expect(t, command.ExitFailed, "nothing was changed, because "+want.Error())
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
		s.ctl("cluster", "upgrade").expect(t, command.ExitFailed,
			"nothing was changed, because these nodes run with --executor docker: host-w3\n"+hostsetup.DockerExecutorRemoved)
	})
}
