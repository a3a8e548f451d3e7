package status_test

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/testing/sim"
)

func TestTaskThatAPlannedStopBlocksIsNoOutage(t *testing.T) {
	t.Parallel()
	const withPort = "service web port=80; task t1 RUNNING; "
	const rescaled = withPort + "service web replicas=0; service web replicas=1"
	for _, c := range []struct {
		name, steps string
		planned     bool
	}{
		{"a second update during the stop of the first",
			"service web mode=global port=80; task t1 RUNNING; service web image=two; task t2 READY; service web image=three", true},
		{"scaled down and up", rescaled, true},
		{"a stop that does not end", rescaled + "; wait 6m", false},
		{"drain", withPort + "node a availability=drain", false},
		{"no suitable node", withPort + "service web constraint=node.hostname==b; wait 1m; task t1 SHUTDOWN", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cluster := sim.NewCluster()
			for step := range strings.SplitSeq("node a; "+c.steps, "; ") {
				cluster.Draw(t, step)
				cluster.Settle(t)
			}
			s := cluster.Store.Read()
			svc, _ := s.Services.Get("web")
			if got := status.Convergence(cluster.Now(), s, svc); got.State != skep.ServiceConvergence_STALLED {
				t.Fatalf("no task is blocked: %v", got)
			}
			got := status.Service(cluster.Now(), s, svc)
			progresses := got.State == skep.ServiceConvergence_PROGRESSING
			if progresses != c.planned || got.Down == c.planned {
				t.Errorf("got %v", got)
			}
		})
	}
}
