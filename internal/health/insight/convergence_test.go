package insight_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/insight"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
)

func TestConvergence(t *testing.T) {
	t.Parallel()
	// Steps are separated by semicolons, and the control loops settle after each.
	const two = "node a; service web replicas=2 %s; task t1 RUNNING; task t2 RUNNING; "
	running := func(options string) string { return fmt.Sprintf(two, options) }
	exits := func(state string) string {
		return fmt.Sprintf("node a; service web; task t1 %s; wait 6s; task t2 %[1]s; wait 6s; task t3 %[1]s", state)
	}
	slowExits := strings.ReplaceAll(exits("FAILED"), "6s", "2m")
	crashes := func(n int) string {
		steps := "node a; service web"
		for i := 1; i <= n; i++ {
			steps += fmt.Sprintf("; task t%d RUNNING; wait 4s; task t%[1]d FAILED; wait 6s", i)
		}
		return steps
	}
	for _, c := range []struct{ name, steps, want, reason string }{
		{"starting", "node a; service web replicas=2; task t1 RUNNING", "PROGRESSING 1/2", ""},
		{"running", running(""), "CONVERGED 2/2", ""},
		{"scaled to zero", running("") + "service web replicas=0; task t1 SHUTDOWN; task t2 SHUTDOWN", "CONVERGED 0/0", ""},
		{"new constraint already met", running("") + "service web constraint=node.hostname==a", "CONVERGED 2/2", ""},
		{"only node down", "node a; service web; task t1 RUNNING; node a state=down", "STALLED 0/1", "web.1: no suitable node"},
		{"moved off a down node", "node a; node b; service web replicas=2; task t1 RUNNING; task t2 RUNNING; node b state=down; task t3 RUNNING", "CONVERGED 2/2", ""},
		{"evicted and not restarted", running("restart=none") + "remove node a", "FAILED 0/2, 2 given up", "; it will not be restarted"},
		{"kept on a node that is down", running("restart=none") + "node a state=down", "STALLED 0/2", "web.1: node a is down"},
		{"kept until its node returned", running("grace=1m") + "node a state=down; node a state=ready", "CONVERGED 2/2", ""},
		{"one failure", running("") + "task t2 FAILED", "PROGRESSING 1/2, 1 restarts", "web.2: boom"},
		{"crash loop", exits("FAILED"), "FAILED 0/1, 3 restarts", "it failed 3 times in a row"},
		{"exit loop", exits("COMPLETE"), "FAILED 0/1, 3 restarts", "swarmctl job run"},
		{"rare crashes", strings.ReplaceAll(exits("FAILED"), "6s", "24h"), "PROGRESSING 0/1, 1 restarts", "web.1: boom"},
		{"running between crashes", exits("FAILED") + "; wait 6s; task t4 RUNNING; wait 29s", "FAILED 1/1, 3 restarts",
			"web.1: boom; it failed 3 times in a row, and its new task has yet to last 30s"},
		{"recovered", exits("FAILED") + "; wait 6s; task t4 RUNNING; wait 31s", "CONVERGED 1/1", ""},
		{"running between slow crashes", slowExits + "; wait 6s; task t4 RUNNING; wait 3m", "FAILED 1/1, 3 restarts", "has yet to last"},
		{"recovered from slow crashes", slowExits + "; wait 6s; task t4 RUNNING; wait 5m", "CONVERGED 1/1", ""},
		{"running after one failure", running("") + "task t2 FAILED; wait 6s; task t3 RUNNING", "CONVERGED 2/2, 1 restarts", ""},
		{"crash loop longer than the history", crashes(12) + "; task t13 RUNNING", "FAILED 1/1, 12 restarts", "it failed 12 times in a row"},
		{"crash loop ended by an update", crashes(4) + "; service web image=two; task t5 SHUTDOWN; task t6 RUNNING; wait 6s", "CONVERGED 1/1", ""},
		{"node disconnected", running("") + "node a state=disconnected", "UNKNOWN 0/2, 2 unknown", "web.1: node a is disconnected"},
		{"disconnected node returned", running("") + "node a state=disconnected; node a state=ready", "CONVERGED 2/2", ""},
		{"failure beside a disconnected task", running("restart=none") + "task t2 FAILED; node a state=disconnected",
			"FAILED 0/2, 1 given up, 1 unknown", "it will not be restarted"},
		{"global on a paused, disconnected node", "node a; service web mode=global; task t1 RUNNING; node a availability=pause state=disconnected",
			"UNKNOWN 0/1, 1 unknown", "node a is disconnected"},
		{"crash loop fixed by an update", exits("FAILED") + "; service web image=two", "PROGRESSING 0/1", ""},
		{"not restarted", running("restart=none") + "task t2 FAILED", "FAILED 1/2, 1 given up", "it will not be restarted"},
		{"one-shot", running("restart=none") + "task t2 COMPLETE", "CONVERGED 1/2, 1 completed", ""},
		{"rejected", "node a; service web; task t1 REJECTED", "FAILED 0/1, 1 restarts", "the node rejected it"},
		{"rejected while another runs", "node a; service web replicas=2; task t1 RUNNING; task t2 REJECTED", "PROGRESSING 1/2, 1 restarts", ""},
		{"start-first update", running("update.order=start-first") + "service web image=two", "PROGRESSING 2/2, 2 outdated", ""},
		{"paused update", "node a; service web; task t1 RUNNING; service web image=two; task t1 SHUTDOWN; task t2 FAILED; wait 6s; task t3 RUNNING", "FAILED 1/1, 1 restarts", "(web.1: boom)"},
		{"update that kept the old task", "node a; service web restart=none update.order=start-first update.failure=continue; task t1 RUNNING; service web image=two; task t2 FAILED; wait 1m", "FAILED 1/1, 1 outdated", "web.1: boom"},
		{"global without a match", "node a; service web mode=global constraint=node.labels.zone==x", "CONVERGED 0/0", "no eligible node: 1 not matching node.labels.zone==x"},
		{"no engine", "node a runtime=process log=json; service web log=syslog", "STALLED 0/1",
			"web.1: no node runs containers: start swarmd with --engine"},
		{"engine that is down", "node a runtime=process; node b state=down; service web", "STALLED 0/1", "no suitable node"},
		{"global without an engine", "node a runtime=process; service web mode=global", "CONVERGED 0/0", "with --engine"},
		{"global on a down node", "node a; service web mode=global; task t1 RUNNING; node a state=down", "CONVERGED 0/0", "no eligible node: 1 down"},
		{"global on paused nodes", "node a; node b availability=pause; service web mode=global; task t1 RUNNING; node a availability=pause", "CONVERGED 1/1", ""},
		{"job running", "node a; service web mode=job:2; task t1 COMPLETE; task t2 RUNNING", "PROGRESSING 1/2, 1 completed", ""},
		{"job completed", "node a; service web mode=job:1; task t1 COMPLETE", "CONVERGED 0/1, 1 completed", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cluster := sim.NewCluster()
			for step := range strings.SplitSeq(c.steps, "; ") {
				if d, err := time.ParseDuration(strings.TrimPrefix(step, "wait ")); err == nil {
					cluster.Wait(d)
				} else {
					cluster.Draw(t, step)
				}
				if id, ok := strings.CutSuffix(strings.TrimPrefix(step, "task "), " FAILED"); ok {
					if _, err := store.Edit(t.Context(), cluster.Store, id, nil, func(task *api.Task) error {
						task.Status = model.Shallow(task.Status)
						task.Status.Err = "boom"
						return nil
					}); err != nil {
						t.Fatal(err)
					}
				}
				cluster.Settle(t)
			}
			r, err := insight.New(insight.Config{Store: cluster.Store, Now: cluster.Now}).Convergence(t.Context(), &skep.ConvergenceRequest{ServiceIds: []string{"web", "unknown"}})
			if err != nil || len(r.Services) != 1 {
				t.Fatalf("got %v, %v; want one service", r, err)
			}
			s := r.Services["web"]
			got := fmt.Sprintf("%s %d/%d, %d outdated, %d completed, %d given up", s.State, s.Running, s.Desired, s.Running-s.UpToDate, s.Completed, s.GivenUp)
			got += fmt.Sprintf(", %d unknown, %d restarts", s.Unknown, s.Restarts)
			got = strings.NewReplacer(", 0 unknown", "", ", 0 restarts", "").Replace(got)
			got = strings.NewReplacer(", 0 outdated", "", ", 0 completed", "", ", 0 given up", "").Replace(got)
			if got != c.want || !strings.Contains(s.Reason, c.reason) || c.reason == "" && s.Reason != "" {
				t.Errorf("got %s (%s), want %s (%s)", got, s.Reason, c.want, c.reason)
			}
		})
	}
}
