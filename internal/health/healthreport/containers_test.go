package healthreport_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// startWeb runs web on the paired node a, with a memory limit of 32MiB.
func (w *world) startWeb(settings string) {
	w.pair("ad", "a", pair.Record{})
	w.run("node b availability=drain; service web replicas=0")
	w.Do(w.t, func(tx *store.Tx) error {
		svc := proto.CloneOf(w.web())
		svc.Spec.Task.Resources = &api.ResourceRequirements{Limits: &api.Resources{MemoryBytes: 32 << 20}}
		return tx.Update(svc)
	})
	w.run("service web " + settings + "; task t1 RUNNING")
}

func (w *world) web() *api.Service {
	svc, _ := w.Store.Read().Services.Named("web")
	return svc
}

// containers records a report of node a.
func (w *world) containers(containers ...*skep.TaskContainer) {
	w.Do(w.t, func(tx *store.Tx) error {
		return claims.Request{NodeID: "a"}.Record(tx, &skep.VolumeReport{Containers: containers})
	})
}

// exhaust ends a task as the dispatcher does after a kill for memory.
func (w *world) exhaust(id string) {
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		t, at := model.Shallow(t), timestamppb.New(w.Cluster.Now())
		t.Status = &api.TaskStatus{State: api.TaskState_FAILED, Err: state.OutOfMemoryError(t), Timestamp: at, AppliedAt: at}
		return tx.Update(t)
	})
	w.Settle(w.t)
}

// expect checks that the report has one problem, whose texts contain parts, or no problem if there are no parts.
func (w *world) expect(parts ...string) {
	w.t.Helper()
	problems := w.report().Problems
	if len(problems) != min(len(parts), 1) {
		w.t.Fatalf("got %v, want %q", problems, parts)
	}
	for _, part := range parts {
		if p := problems[0]; !strings.Contains(p.What+"\n"+p.Why+"\n"+p.Next, part) {
			w.t.Errorf("got %v, want %q", p, part)
		}
	}
}

func TestRepeatedKillsAreAProblemUntilAnUpdateOrForADay(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"wait 24h", "service web image=two"} {
		w := newWorld(t)
		w.startWeb("replicas=1")
		w.run("wait 1h")
		w.exhaust("t1")
		w.run("wait 1m; task t2 RUNNING; wait 1h")
		w.expect()
		w.exhaust("t2")
		w.run("wait 1m; task t3 RUNNING; wait 1h")
		w.expect("service web runs out of memory (limit 32MiB)", "killed 2 of its tasks", "'swarmctl service update web --memory-limit 64MiB'")
		w.run(end)
		for _, p := range w.report().Problems {
			if strings.HasPrefix(p.Id, "out-of-memory") {
				t.Errorf("after %q: got %v", end, p)
			}
		}
	}
}

func TestOutageNamesTheLackOfMemory(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWeb("replicas=1 restart=none")
	w.exhaust("t1")
	w.expect("service web is down", "web.1: out of memory (limit 32MiB)", "--memory-limit 64MiB")
}

func TestPausedContainerDoesNotRun(t *testing.T) {
	t.Parallel()
	paused := func(id string) *skep.TaskContainer {
		return &skep.TaskContainer{TaskId: id, State: skep.TaskContainer_PAUSED}
	}
	w := newWorld(t)
	w.startWeb("replicas=2")
	w.run("task t2 RUNNING; wait 1m")
	w.containers(paused("t1"))
	w.expect("service web has a paused container", "1/2 tasks running; web.1: its container is paused", "run 'docker unpause web.1.t1' on a")
	w.containers(paused("t1"), paused("t2"))
	w.expect("service web is down", "0/2 tasks running")
	if c := status.Convergence(w.Cluster.Now(), w.Store.Read(), w.web()); c.State != skep.ServiceConvergence_STALLED {
		t.Errorf("a deploy would see %v", c)
	}
	w.Do(t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.RecordFailure(tx, "its swarmd is down") })
	w.expect()
	w.containers()
	w.expect()
}

func TestPauseMattersMoreThanARecentRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWeb("replicas=1")
	w.run("wait 1m; task t1 FAILED; wait 5s; task t2 RUNNING")
	w.containers(&skep.TaskContainer{TaskId: "t2", State: skep.TaskContainer_PAUSED})
	w.expect("service web is down", "web.1: its container is paused")
}

func TestTasksOfAHangingEngineAreUnknown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWeb("replicas=1")
	w.run("wait 1m")
	w.pair("ad", "a", pair.Record{Problem: "it hangs", ProblemCode: pair.ProblemHangs})
	e := explain.New(w.Cluster.Now(), w.Store.Read()).Service(w.web())
	if e.Verdict != "0/1 tasks running, 1 unknown." || e.Convergence.Reason != "web.1: the Docker Engine of node a does not respond" {
		t.Errorf("got %v", e)
	}
	if len(e.Tasks) != 1 || !strings.Contains(e.Tasks[0].Next, "systemctl restart containerd docker") {
		t.Errorf("got the tasks %v", e.Tasks)
	}
	w.run("service web replicas=0; task t1 SHUTDOWN; node a state=down")
	w.expect("the Docker Engine of node a does not respond", "dockerd runs", "systemctl restart containerd docker")
}

func TestKillOfAMachineIsReportedForAnHour(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.disk(50)
	w.EngineDisks[0].Memory = &skep.MachineMemory{
		TotalBytes: 2 << 30, AvailableBytes: 1 << 30, KilledAt: timestamppb.New(now().Add(-5 * time.Minute)), KilledProcess: "java",
	}
	w.expect("node a has run out of memory", `killed the process "java" 5 minutes ago, and now 1GiB of 2GiB are available`)
	w.run("wait 55m")
	w.expect()
}
