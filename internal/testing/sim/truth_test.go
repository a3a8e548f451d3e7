package sim_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
)

// expectNeverConverged checks the status once a second.
func (s *scenario) expectNeverConverged(seconds int) {
	s.t.Helper()
	for second := range seconds {
		s.do("", 1)
		s.check(s.status().GetState() != skep.ServiceConvergence_CONVERGED, "converged after %d s", second+1)
	}
}

func TestUpdateWaitsForDisconnectedNode(t *testing.T) {
	for image, want := range map[string]api.UpdateStatus_UpdateState{
		"crash": api.UpdateStatus_PAUSED, "next": api.UpdateStatus_COMPLETED,
	} {
		t.Run(image, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=good update.monitor=5s")
			s.do("service web image="+image, 2)
			s.do("node a state=disconnected", 2)
			if image == "crash" {
				s.Report(t, "t2", api.TaskState_FAILED)
			}
			s.do("lead", 20)
			s.check(s.status().GetUpdate().GetState() != api.UpdateStatus_COMPLETED, "completed on a silent node")
			s.do("node a state=ready", 1)
			s.expectState(want)
		})
	}
}

func TestServiceIsNotConvergedAfterItsFirstQuickExit(t *testing.T) {
	s := newScenario(t, "node a; service web image=crash delay=1s")
	s.expectNeverConverged(40)
}

func TestServiceConvergesOnceItOutlivesItsOnlyExit(t *testing.T) {
	s := newScenario(t, "node a; service web image=good delay=1s")
	s.do("task t1 FAILED", 5)
	s.expectStatus(skep.ServiceConvergence_PROGRESSING)
	s.do("", 25)
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
}

func TestUpdateThatFailedEverywhereIsNotConverged(t *testing.T) {
	s := newScenario(t, "node a; service web image=good update.failure=continue")
	s.do("task t1 FAILED; settle; task t2 REJECTED; settle; service web image=missing", 13) // no version can start
	s.pushed = true
	s.expectNeverConverged(50)
	s.expectStatus(skep.ServiceConvergence_FAILED)
	s.do("", 60)
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
}

func TestCrashLoopOutlastsUnrelatedChanges(t *testing.T) {
	for _, change := range []string{"service web strategy=binpack", "node a availability=drain", "node a state=down"} {
		t.Run(change, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=crash delay=1s")
			s.do("node b availability=pause", 20)
			for len(s.running()) == 0 {
				s.do("", 1)
			}
			s.do("node b availability=active;"+change, 0)
			for range 20 {
				s.do("", 1)
				s.expectStatus(skep.ServiceConvergence_FAILED)
			}
		})
	}
}

func TestRecoveredTaskPassesOnNoCrashes(t *testing.T) {
	s := newScenario(t, "node a; service web image=missing delay=1s")
	s.pushed = true
	s.do("", 60)
	s.do("node b; node a availability=drain", 3)
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
}

func TestUpdateDoesNotCompleteWhenSilentNodesGoDown(t *testing.T) {
	s := newScenario(t, "node a; node b; service web image=good replicas=2 update.parallelism=0 grace=1h")
	s.do("service web image=next", 2)
	s.do("node a state=disconnected; node b state=disconnected", 10)
	s.do("node a state=down; node b state=down", 10)
	s.expectState(api.UpdateStatus_UPDATING)
}

func TestRollbackDropsSpecThatWasNeverTried(t *testing.T) {
	s := newScenario(t, "node a; service web image=good mode=global")
	s.do("node a state=down; settle; service web image=bad", 5)
	s.do("rollback web", 5)
	s.expectTarget("")
}

// A task of the previous spec waits for its service's virtual IP, but needs no address itself.
func TestTaskIsAllocatedOnceItsServiceIs(t *testing.T) {
	s := newScenario(t, "node a; service web image=good replicas=2 delay=1s; settle; network n subnet=10.0.0.0/29;"+
		"service first network=n endpoint=dnsrr; settle; service rest network=n endpoint=dnsrr replicas=5")
	s.do("service web network=n", 2)
	s.do("pause web; task t2 FAILED", 2)
	s.expect(api.UpdateStatus_PAUSED, "a:good")
	s.do("remove service first", 5)
	s.expect(api.UpdateStatus_PAUSED, "a:good a:good")
}

func TestGlobalUpdateWatchesNodeThatBecomesEligible(t *testing.T) {
	s := newScenario(t, "node a zone=a; node b zone=b; service web image=good mode=global constraint=node.labels.zone==a")
	s.do("service web image=slow", 2)
	s.do("pause web; node a availability=drain", 2)
	s.do("service web image=bad constraint=none", 20)
	s.expectState(api.UpdateStatus_PAUSED)
	s.expectTarget("good")
}

func TestOldTaskOnDownNodeStallsService(t *testing.T) {
	s := newScenario(t, "node a; service web image=good grace=1h update.order=start-first update.failure=continue")
	s.do("service web image=missing restart=none", 20)
	s.do("node a state=down", 2)
	s.expectStatus(skep.ServiceConvergence_STALLED)
}

// newHalfUpdated returns an update without restarts in which slot 1 works and slot 2 has the new task t4 on node b.
func newHalfUpdated(t *testing.T) *scenario {
	t.Helper()
	s := newScenario(t, "node a; node b; service web image=good replicas=2 restart=none delay=0s update.parallelism=0")
	s.do("task t1 FAILED; task t2 FAILED; settle; service web image=next; settle; task t3 RUNNING; settle", 0)
	return s
}

const failAndResume = "task t4 FAILED; settle; wait 1s; resume web; settle;"

func TestUpdateReplacesItsTaskThatWasEvictedUntried(t *testing.T) {
	for name, script := range map[string]string{"first task": "", "retry": failAndResume} {
		t.Run(name, func(t *testing.T) {
			s := newHalfUpdated(t)
			s.do(script+"node b availability=drain", 20)
			s.expect(api.UpdateStatus_COMPLETED, "a:next a:next")
		})
	}
}

func TestUpdateWaitsForRetryOnDownNode(t *testing.T) {
	s := newHalfUpdated(t)
	s.do(failAndResume+"node b state=down", 20)
	s.expect(api.UpdateStatus_UPDATING, "a:next")
	s.do("node b state=ready", 20)
	s.expect(api.UpdateStatus_COMPLETED, "a:next b:next")
}

func TestUpdateDoesNotCompleteWhenItsInheritedTaskIsEvicted(t *testing.T) {
	s := newScenario(t, "node a cpu=1; service web image=good cpu=1")
	s.do("task t1 FAILED; settle; service web image=slow", 10)
	s.do("service web image=other; service web image=slow", 10)
	s.do("node a cpu=0", 20)
	s.expectState(api.UpdateStatus_UPDATING)
}

func TestDrainDoesNotHideTheFailureOfAGlobalTask(t *testing.T) {
	s := newScenario(t, "node a; node b; service web mode=global image=1 update.parallelism=2 update.monitor=1h")
	s.do("service web image=2", 10)
	s.do("task t4 FAILED; node b availability=drain; settle", 1)
	s.expect(api.UpdateStatus_PAUSED, "a:2")
}

func TestUpdateIsWatchedIfTheOnlyTaskFailsAtTheSameTime(t *testing.T) {
	for _, mode := range []string{"replicas=1", "mode=global"} {
		t.Run(mode, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 update.failure=rollback "+mode)
			s.do("task t1 FAILED; service web image=bad; settle", 60)
			s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "a:1")
		})
	}
}
