package insight_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/insight"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// Each case builds a cluster, lets the loops settle and explains every current or most recent task.
func TestExplainTask(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/explain", explainFile)
}

func explainFile(t *testing.T, path string) {
	var c *looptest.Cluster
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		switch d.Cmd {
		case "cluster":
			c = sim.NewCluster()
			c.Draw(t, d.Input)
		case "change":
			c.Draw(t, d.Input)
		default:
			d.Fatalf(t, "there is no command %q", d.Cmd)
		}
		c.Settle(t)
		var b strings.Builder
		for _, task := range c.Tasks() {
			e := insight.ExplainTask(c.Now(), c.Store.Read(), task)
			if task.GetDesiredState() <= api.TaskState_COMPLETE || e.Cause == skep.TaskExplanation_GIVEN_UP || e.Cause == skep.TaskExplanation_UPDATE_PAUSED {
				write(&b, e)
			}
		}
		return b.String()
	})
}

func write(b *strings.Builder, e *skep.TaskExplanation) {
	fmt.Fprintf(b, "%s %s: %s\n", e.TaskId, e.Cause, e.Verdict)
	for _, x := range e.Exclusions {
		fmt.Fprintf(b, "  %s, %d of them for nothing else\n", x.Text, x.Alone)
	}
	for _, n := range e.Nearest {
		fmt.Fprintf(b, "  %s %s\n", n.Hostname, strings.Join(n.Lacks, ", "))
	}
	if e.Next != "" {
		fmt.Fprintf(b, "  do: %s\n", e.Next)
	}
	for _, a := range e.Attempts {
		fmt.Fprintf(b, "  before: %s on %s %s %s\n", a.TaskId, a.NodeId, a.State, a.Error)
	}
}

func TestExplainServiceLimitsTasks(t *testing.T) {
	t.Parallel()
	c := sim.NewCluster()
	c.Draw(t, "node a cpu=1\nservice web replicas=30 cpu=1")
	c.Draw(t, "task t1 RUNNING")
	c.Settle(t)
	server := insight.New(insight.Config{Store: c.Store, Now: func() time.Time { return c.Now() }})
	e, err := server.ExplainService(t.Context(), &skep.ExplainServiceRequest{ServiceId: "web"})
	if err != nil {
		t.Fatal(err)
	}
	if e.Verdict != "1/30 tasks running." || len(e.Tasks) != 20 || e.More != 9 || e.Tasks[0].Cause != skep.TaskExplanation_NO_NODE {
		t.Errorf("got %q, %d tasks and %d more, the first %v", e.Verdict, len(e.Tasks), e.More, e.Tasks[0])
	}
}

// The dispatcher records secret driver errors in the task status.
func TestExplainTaskWaitingForSecret(t *testing.T) {
	t.Parallel()
	c := sim.NewCluster()
	c.Draw(t, "node a\nservice web")
	c.Settle(t)
	task, err := store.Edit(t.Context(), c.Store, "t1", nil, func(task *api.Task) error {
		task.Status = model.Shallow(task.GetStatus())
		task.Status.Err = "waits for secret db: driver \"vault\" does not answer in time"
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	e := insight.ExplainTask(c.Now(), c.Store.Read(), task)
	if want := `The task cannot start: waits for secret db: driver "vault" does not answer in time.`; e.Cause != skep.TaskExplanation_SECRET || e.Verdict != want {
		t.Errorf("got %v: %s\nwant %s", e.Cause, e.Verdict, want)
	}
}

func TestExplainTaskSince(t *testing.T) {
	t.Parallel()
	c := sim.NewCluster()
	c.Draw(t, "node a cpu=1\nservice web cpu=2")
	c.Settle(t)
	since := c.Now()
	c.Wait(time.Hour)
	c.Draw(t, "node b cpu=1") // another scheduling attempt changes nothing
	c.Settle(t)
	e := insight.ExplainTask(c.Now(), c.Store.Read(), c.Tasks()[0])
	if got := since.Sub(e.Since.AsTime()).Abs(); got > time.Second {
		t.Errorf("waiting since %s, want %s", e.Since.AsTime(), since)
	}
}

func TestExplainServiceCountsSlots(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ drawn, changed, want string }{
		{"node a\nservice web replicas=2 update.order=start-first\ntask t1 a RUNNING\ntask t2 a RUNNING", "service web cpu=100", "2/2 tasks running."},
		{"node a\nservice web replicas=2 restart=none\ntask t1 a RUNNING\ntask t2 a RUNNING", "task t1 FAILED", "1/2 tasks running, 1 given up."},
		{"node a\nservice web restart=none\ntask t1 a RUNNING", "node a availability=drain\ntask t1 SHUTDOWN", "The service is down: 0/1 tasks running, 1 given up."},
		{"node a\nnode b\nservice web mode=job:1\ntask t1 a RUNNING\nnode a state=down", "node a state=ready\ntask t1 a COMPLETE", "1/1 tasks completed, 0 running."},
		{"node a\nservice web restart=none update.order=start-first update.failure=continue\ntask t1 a RUNNING\nservice web image=two", "task t2 a FAILED", "1/1 tasks running."},
		{"node a\nservice web mode=job:3 restart=none", "task t1 COMPLETE\ntask t2 FAILED\ntask t3 RUNNING", "1/3 tasks completed, 1 running, 1 given up."},
	} {
		cluster := sim.NewCluster()
		for _, drawn := range []string{c.drawn, c.changed} {
			cluster.Draw(t, drawn)
			cluster.Settle(t)
		}
		server := insight.New(insight.Config{Store: cluster.Store, Now: func() time.Time { return cluster.Now() }})
		e, err := server.ExplainService(t.Context(), &skep.ExplainServiceRequest{ServiceId: "web"})
		if err != nil || e.Verdict != c.want {
			t.Errorf("%s, then %s: got %q, %v; want %q", c.drawn, c.changed, e.GetVerdict(), err, c.want)
		}
	}
}

func TestExplainGlobalServiceListsSkippedNodes(t *testing.T) {
	t.Parallel()
	c := sim.NewCluster()
	c.Draw(t, "node a zone=x\nnode b zone=y\nnode c zone=x availability=drain\nservice each mode=global constraint=node.labels.zone==x")
	c.Settle(t)
	server := insight.New(insight.Config{Store: c.Store, Now: func() time.Time { return c.Now() }})
	e, err := server.ExplainService(t.Context(), &skep.ExplainServiceRequest{ServiceId: "each"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range e.LeftOut {
		got = append(got, n.Hostname+" "+strings.Join(n.Lacks, ", "))
	}
	if want := []string{"b does not meet node.labels.zone==x (it has y)", "c is drained"}; !slices.Equal(got, want) {
		t.Errorf("no task on %q, want %q", got, want)
	}
}
