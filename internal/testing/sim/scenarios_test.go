package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/testing/sim"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// scenario runs all loops for a service named web, with prompt agents. The image decides what a task
// does: "bad" fails, "bad-in-slot-1" fails there only, "slow" is pulled for ever, and "once…" exits 0.
// "crash" fails after running for 4 s, and "missing" is rejected until it is pushed. "cancelling" is
// always rejected, with an error that mentions a cancellation.
type scenario struct {
	*looptest.Cluster
	t          *testing.T
	started    []string // images, in order
	pushed     bool
	minRunning int // since the last call of do
	mesh       *sim.Mesh
	wasClosed  bool // port 8080, since the last call of do
}

func newScenario(t *testing.T, script string) *scenario {
	t.Helper()
	t.Parallel()
	s := &scenario{Cluster: sim.NewCluster(), t: t, mesh: sim.NewMesh()}
	s.do(script, 10)
	return s
}

// do runs a script, whose lines may be separated by semicolons, and lets some seconds pass.
func (s *scenario) do(script string, seconds int) {
	s.t.Helper()
	s.Draw(s.t, strings.ReplaceAll(script, ";", "\n"))
	s.minRunning, s.wasClosed = len(s.running()), false
	for range 4 * seconds {
		s.Settle(s.t)
		for _, t := range s.Tasks() {
			s.advance(t)
			s.route(t)
		}
		s.Settle(s.t)
		s.minRunning = min(s.minRunning, len(s.running()))
		s.Wait(time.Second / 4)
	}
}

func (s *scenario) advance(t *api.Task) {
	withdrawn := state.Withdrawn(t)
	state, image := t.GetStatus().GetState(), t.GetSpec().GetContainer().GetImage()
	node, _ := s.Store.Read().Nodes.Get(t.GetNodeId())
	switch {
	case !model.HoldsResources(state), node.GetStatus().GetState() != api.NodeStatus_READY, withdrawn:
	case !model.Wanted(t.GetDesiredState()):
		s.Report(s.t, t.GetId(), api.TaskState_SHUTDOWN)
	case image == "missing" && !s.pushed && state < api.TaskState_READY:
		s.Report(s.t, t.GetId(), api.TaskState_REJECTED)
	case image == "cancelling":
		s.Draw(s.t, "task "+t.GetId()+" CANCELLED")
	case image == "crash" && state == api.TaskState_RUNNING && s.Now().Sub(model.StateChangedAt(t)) >= 4*time.Second:
		s.Report(s.t, t.GetId(), api.TaskState_FAILED)
	case state == api.TaskState_ASSIGNED && t.GetDesiredState() == api.TaskState_READY:
		s.Report(s.t, t.GetId(), api.TaskState_READY)
	case (state == api.TaskState_ASSIGNED || state == api.TaskState_READY) && t.GetDesiredState() == api.TaskState_RUNNING:
		s.started = append(s.started, image)
		switch {
		case image == "bad", image == "bad-in-slot-1" && t.GetSlot() == 1:
			state = api.TaskState_FAILED
		case image == "slow":
			state = api.TaskState_PREPARING
		case strings.HasPrefix(image, "once"):
			state = api.TaskState_COMPLETE
		default:
			state = api.TaskState_RUNNING
		}
		s.Report(s.t, t.GetId(), state)
	}
}

// running returns the running tasks of web as sorted NODE:IMAGE strings.
func (s *scenario) running() []string {
	var tasks []string
	for t := range s.Store.Read().TasksOf("web") {
		if t.GetStatus().GetState() == api.TaskState_RUNNING {
			tasks = append(tasks, t.GetNodeId()+":"+t.GetSpec().GetContainer().GetImage())
		}
	}
	slices.Sort(tasks)
	return tasks
}

func (s *scenario) check(ok bool, format string, args ...any) {
	s.t.Helper()
	if !ok {
		s.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), s.Text())
	}
}

func (s *scenario) expect(state api.UpdateStatus_UpdateState, running string) {
	s.t.Helper()
	svc, _ := s.Store.Read().Services.Get("web")
	gotState, got := svc.GetUpdateStatus().GetState(), strings.Join(s.running(), " ")
	s.check(gotState == state && got == running, "got %s with %q, want %s with %q", gotState, got, state, running)
}

func (s *scenario) expectStatus(want skep.ServiceConvergence_State) {
	s.t.Helper()
	got := s.status()
	s.check(got.GetState() == want, "got status {%v}, want %s", got, want)
}

func (s *scenario) status() *skep.ServiceConvergence {
	snapshot := s.Store.Read()
	svc, _ := snapshot.Services.Get("web")
	return orchestrator.ConvergenceAt(s.Now(), svc, snapshot.TasksOf("web"), &snapshot.Nodes)
}

func TestRollbackReturnsToLastGoodSpec(t *testing.T) {
	for change, want := range map[string]string{
		"service web replicas=2":            "a:good a:good",
		"settle; service web replicas=2":    "a:good a:good",
		"settle; service web delay=1s":      "a:good",
		"settle; pause web; service web":    "a:good",
		"settle; lead; service web log=txt": "a:good",
	} {
		t.Run(change, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=good update.failure=rollback")
			s.do("service web image=bad;"+change, 20)
			s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, want)
		})
	}
}

func TestTasksFollowCurrentConstraints(t *testing.T) {
	s := newScenario(t, "node a old=y new=y; node b other=y; service web replicas=2 image=1 constraint=node.labels.old==y")
	s.do("service web constraint=none constraint=node.labels.new==y; settle; node a old=n; settle; lead", 10)
	s.check(s.minRunning == 2 && len(s.Tasks()) == 2, "removing the old label stopped tasks")

	s.do("service web constraint=none constraint=node.labels.other==y", 20)
	s.expect(api.UpdateStatus_COMPLETED, "b:1 b:1")
	s.check(s.minRunning == 1, "the tasks were not moved one at a time")
}

func TestUpdateIgnoresExistingShortage(t *testing.T) {
	for _, options := range []string{"per-node=1", "per-node=1 update.order=start-first", "cpu=1", "port=80", "per-node=1 update.delay=8s deadline=5s"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a cpu=1; node b cpu=1; node c cpu=1; service web replicas=3 image=1 "+options)
			s.do("node c availability=drain", 5)
			for _, image := range []string{"2", "3"} {
				s.do("service web image="+image, 30)
				want := "a:" + image + " b:" + image
				if strings.Contains(options, "start-first") {
					want += " c:1" // its replacement has no node, and the drain's deadline has not passed
				}
				s.expect(api.UpdateStatus_COMPLETED, want)
				s.check(s.minRunning >= 1, "parallelism was exceeded")
			}
		})
	}
}

func TestUpdateSurvivesDrainHalfway(t *testing.T) {
	s := newScenario(t, "node a; node b; node c; service web replicas=3 image=1 per-node=1 update.delay=3s")
	s.do("service web image=2", 2)
	s.do("node a availability=drain", 30)
	s.expect(api.UpdateStatus_COMPLETED, "b:2 c:2")
	s.check(s.minRunning >= 1, "parallelism was exceeded")
}

func TestUpdateStopsAtShortageItCauses(t *testing.T) {
	s := newScenario(t, "node a; node b; service web replicas=3 image=1 per-node=1 deadline=5s")
	for _, typo := range []string{"x", "y"} {
		s.do("service web constraint=node.labels.zone=="+typo, 20)
		s.expect(api.UpdateStatus_PAUSED, "a:1 b:1")
	}
}

func TestExpectedExitCompletesUpdate(t *testing.T) {
	for _, options := range []string{"image=once-1 restart=none", "image=once-1 restart=on-failure", "restart=none update.order=start-first"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; service web update.failure=rollback "+options)
			s.do("service web image=once-2", 20)
			s.expect(api.UpdateStatus_COMPLETED, "")
			s.expectStatus(skep.ServiceConvergence_CONVERGED)
			s.check(slices.Equal(s.started[1:], []string{"once-2"}), "started %v", s.started)
		})
	}
}

func TestScaleDownRemovesDeadSlotsFirst(t *testing.T) {
	for _, options := range []string{"restart=none", "delay=1h"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; node b; service web replicas=4 image=1 "+options)
			s.do("task t1 FAILED; task t3 FAILED; settle; service web replicas=2", 5)
			s.expect(api.UpdateStatus_UNKNOWN, "b:1 b:1")
		})
	}
}

func TestScaleDownFollowsPreferences(t *testing.T) {
	s := newScenario(t, "node a zone=x; node b zone=x; node c zone=x; node d zone=y; service web replicas=8 image=1 spread=zone")
	s.do("service web replicas=4", 5)
	s.expect(api.UpdateStatus_UNKNOWN, "a:1 b:1 d:1 d:1")
}

func TestUpdateKeepsSpread(t *testing.T) {
	for _, options := range []string{"cpu=1", "cpu=1 update.parallelism=0", "update.order=start-first", "update.order=start-first update.parallelism=2"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a cpu=9; node b cpu=2; node c cpu=1; service web replicas=3 image=1 "+options)
			s.do("service other replicas=3 constraint=node.hostname==c", 5)
			s.do("service web image=2", 20)
			s.expect(api.UpdateStatus_COMPLETED, "a:2 b:2 c:2")
		})
	}
}

func TestUnplaceableHistoryHoldsNoAddresses(t *testing.T) {
	s := newScenario(t, "node a network=overlay; network n subnet=10.0.1.0/29 gateway=10.0.1.1; service web network=n constraint=node.labels.x==y")
	for i := range 4 {
		s.do(fmt.Sprint("service web image=", i), 1)
	}
	s.check(strings.Count(s.Text(), "PENDING") == 1, "replaced tasks are listed as pending")
	s.do("node a x=y", 10)
	s.expect(api.UpdateStatus_COMPLETED, "a:3")
}

func TestFailingUpdateEndsWithContinue(t *testing.T) {
	for options, running := range map[string]string{
		"update.order=start-first":                         "a:1 a:1",
		"update.order=start-first attempts=1440 window=1s": "a:1 a:1",
		"update.monitor=20s":                               "",
		"update.delay=10s":                                 "",
	} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "retain 1; node a; service web replicas=2 image=1 delay=1s update.failure=continue "+options)
			s.do("service web image=bad", 30)
			s.expect(api.UpdateStatus_COMPLETED, running)
			s.do("lead", 1)
			s.expect(api.UpdateStatus_COMPLETED, running)
		})
	}
}

func TestMonitorOutlastsUpdateDelay(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.delay=20s update.failure=rollback")
	s.do("service web image=2", 10)
	s.do("task t2 FAILED", 30)
	s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "a:1")
}

func TestFailureRatioCountsSlots(t *testing.T) {
	s := newScenario(t, "node a; service web replicas=6 delay=0s update.ratio=0.3")
	s.do("service web image=bad-in-slot-1", 20)
	s.expect(api.UpdateStatus_COMPLETED, strings.TrimSpace(strings.Repeat("a:bad-in-slot-1 ", 5)))
}

func TestHistoryOutsideRestartWindowIsTrimmed(t *testing.T) {
	s := newScenario(t, "node a; service web image=bad delay=0s attempts=1440 window=1s")
	s.check(len(s.started) == 10 && len(s.Tasks()) == 6, "%d records after %d starts", len(s.Tasks()), len(s.started))
}

func TestRestartLimitHoldsWithShortHistory(t *testing.T) {
	s := newScenario(t, "retain 0; node a; service web image=bad delay=0s attempts=7 window=1m")
	s.check(len(s.started) == 8, "started %d times, want 8", len(s.started))
}

func TestDefaultDeadlineAllowsLongPull(t *testing.T) {
	s := newScenario(t, "node a; service web")
	s.do("service web image=slow", 5)
	s.do("wait 59m", 1)
	s.expect(api.UpdateStatus_UPDATING, "")
	s.do("wait 1m", 1)
	s.expect(api.UpdateStatus_PAUSED, "")
}

func TestJobRollbackEnds(t *testing.T) {
	s := newScenario(t, "node a; service web mode=job:1; service web image=2; rollback web")
	s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "")
}

func TestRollbackResumesOnSkippedNode(t *testing.T) {
	s := newScenario(t, "node a; service web mode=global image=1; service web image=2")
	s.do("node a availability=pause; rollback web", 10)
	s.do("node a availability=active", 10)
	s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "a:1")
}

func TestPausedStartFirstRestartsOldVersion(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first")
	s.do("service web image=bad", 5)
	s.do("task t1 FAILED", 10)
	s.expect(api.UpdateStatus_PAUSED, "a:1")
}

func TestScalingJoinsRollback(t *testing.T) {
	for _, change := range []string{"service web replicas=2", "pause web; service web replicas=2"} {
		t.Run(change, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=good update.failure=rollback")
			s.do("service web image=bad", 2)
			s.expect(api.UpdateStatus_ROLLBACK_STARTED, "a:good")
			s.do(change, 10)
			s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "a:good a:good")
		})
	}
}

func TestPausedUpdateRestartsWithLatestConstraints(t *testing.T) {
	s := newScenario(t, "node a old=y new=y; service web replicas=2 image=1 constraint=node.labels.old==y")
	s.do("service web constraint=none constraint=node.labels.new==y; settle; node a old=n; settle; service web image=bad", 5)
	s.do("task t2 FAILED", 10)
	s.expect(api.UpdateStatus_PAUSED, "a:1")
}

func TestStartFirstSeesOtherServices(t *testing.T) {
	const web = "; settle; service web image=1 update.order=start-first "
	paired := fmt.Sprintf("node a cpu=2 %sswarmd=b; node b cpu=2 %[1]sengine=a; ", pair.LabelPrefix)
	for name, script := range map[string]string{
		"host port":   "node a; node b; service other port=80 constraint=node.hostname==b" + web + "port=80",
		"paired node": paired + "service other cpu=1 constraint=node.hostname==b" + web + "cpu=1 constraint=node.hostname==a",
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, script)
			s.do("service web image=2", 10)
			s.expect(api.UpdateStatus_COMPLETED, "a:2")
		})
	}
}

func TestUpdateOfOlderLeaderStopsAtShortage(t *testing.T) {
	s := newScenario(t, "node a; service web replicas=2 image=1 deadline=10s")
	s.do("service web constraint=node.labels.zone==typo", 2)
	s.Do(t, func(tx *store.Tx) error {
		task, _ := tx.Tasks.Get("t3")
		task = model.Shallow(task)
		task.Annotations = nil // older managers do not set state.ReplacesLabel, and stop the old task at once
		old, _ := tx.Tasks.Get("t1")
		old = model.Shallow(old)
		old.Annotations = nil
		state.SetStopped(old, state.Stop{Code: state.StopUpdated})
		return errors.Join(tx.Update(task), tx.Update(old))
	})
	s.do("lead", 15)
	s.expect(api.UpdateStatus_PAUSED, "a:1")
}

func TestAbandonedHandoverFails(t *testing.T) {
	for _, change := range []string{"image=bad", "image=slow", "constraint=node.labels.zone==typo"} {
		t.Run(change, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 deadline=8s update.order=start-first update.failure=continue")
			s.do("service web "+change, 20)
			s.expect(api.UpdateStatus_COMPLETED, "a:1")
			s.expectStatus(skep.ServiceConvergence_FAILED)
		})
	}
}

// Node a had no running task to displace. That does not excuse b, whose task the update is to replace.
func TestGlobalUpdateWaitsForNodeItCannotPlace(t *testing.T) {
	s := newScenario(t, "service web mode=global image=1 cpu=1 restart=none; settle; node a cpu=4; node b cpu=1; node c cpu=4")
	s.do("task t1 FAILED", 1)
	s.do("service web image=2 cpu=2", 20)
	s.expect(api.UpdateStatus_UPDATING, "a:2 b:1 c:1")
}

func TestReplicaThatFinishesOnLostNodeConverges(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 restart=none")
	s.do("node a state=down; settle; node a state=ready; task t1 COMPLETE", 1)
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
}

func TestNewNodeDoesNotExcuseGlobalShortage(t *testing.T) {
	s := newScenario(t, "node a cpu=1; node b cpu=1; service web mode=global image=1 deadline=5s")
	s.do("service web image=2 cpu=2; settle; node c cpu=2", 20)
	s.expect(api.UpdateStatus_PAUSED, "a:1 b:1 c:2")
}

func TestKeptTaskWithAbandonedReplacementIsStalled(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 restart=none update.order=start-first")
	s.do("service web image=slow", 1)
	s.do("rollback web", 10)
	s.do("node a state=down", 1)
	s.expectStatus(skep.ServiceConvergence_STALLED)
}
