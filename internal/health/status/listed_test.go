package status_test

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/service/describe"
	"skep/internal/testing/sim"
)

func TestListedCountsTheTasksOfDownNodes(t *testing.T) {
	t.Parallel()
	const running = "; task t1 RUNNING; task t2 RUNNING"
	const global, down = "service web mode=global" + running, "; node b state=down"
	for _, c := range []struct {
		name, steps, want string
		// converged is what a deploy or an automatic update sees.
		converged bool
	}{
		{"all nodes are up", global, "2/2 CONVERGED", true},
		{"disconnected", global + "; node b state=disconnected", "1/2 (1 unknown) UNKNOWN", false},
		{"down", global + down, "1/2 (1 unknown) UNKNOWN", true},
		{"down, and the task is kept", "service web mode=global grace=1h" + running + down, "1/2 (1 unknown) UNKNOWN", true},
		{"down and drained", global + down + "; node b availability=drain", "1/1 CONVERGED", true},
		{"down and excluded", global + down + "; service web constraint=node.hostname==a; task t1 SHUTDOWN; task t3 RUNNING", "1/1 CONVERGED", true},
		{"down, and the task is orphaned", global + down + "; task t2 ORPHANED", "1/1 CONVERGED", true},
		{"down before the service existed", "node b state=down; service web mode=global; task t1 RUNNING", "1/1 CONVERGED", true},
		{"down, and the other task has crashed", global + down + "; task t1 FAILED", "0/2 (1 unknown) PROGRESSING, down", false},
		{"all nodes are down", global + down + "; node a state=down", "0/2 (2 unknown) STALLED, down", false},
		{"a replica is replaced", "service web replicas=2" + running + down + "; wait 6s; task t3 RUNNING", "2/2 CONVERGED", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cluster := sim.NewCluster()
			for step := range strings.SplitSeq("node a; node b; "+c.steps, "; ") {
				cluster.Draw(t, step)
				cluster.Settle(t)
			}
			s := cluster.Store.Read()
			svc, _ := s.Services.Get("web")
			listed := status.Listed(cluster.Now(), s, svc)
			got := describe.Replicas(listed) + " " + listed.State.String()
			if listed.Down {
				got += ", down"
			}
			if got != c.want {
				t.Errorf("got %s {%v}, want %s", got, listed, c.want)
			}
			if of := status.Service(cluster.Now(), s, svc); (of.State == skep.ServiceConvergence_CONVERGED) != c.converged {
				t.Errorf("code that decides sees {%v}", of)
			}
		})
	}
}
