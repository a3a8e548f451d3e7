package orchestrator_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/store"
)

// updateWithHealthCheck returns a swarm in which t2 is to replace the running task t1, and has a health check.
func updateWithHealthCheck(t *testing.T, options string) swarm {
	t.Helper()
	s := newSwarm(t, "service web image=one "+options)
	s.do("task t1 a RUNNING")
	s.Do(t, func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("web")
		svc = proto.CloneOf(svc)
		svc.Spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "check"}}
		return tx.Update(svc)
	})
	s.do("service web delay=1s") // any change starts the update
	return s
}

// reportContainer reports t2 as running in a container with a process ID, which is 0 if it has exited.
func (s swarm) reportContainer(pid int32) {
	s.t.Helper()
	s.Report(s.t, "t2", api.TaskState_RUNNING)
	s.Do(s.t, func(tx *store.Tx) error {
		task, _ := tx.Tasks.Get("t2")
		task = proto.CloneOf(task)
		task.Status.RuntimeStatus = &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: "c", Pid: pid}}
		return tx.Update(task)
	})
	s.Settle(s.t)
}

func TestUnhealthyTaskThatExitsCleanlyReplacesNoTask(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", "update.monitor=0s", "mode=global", "restart=on-failure", "restart=none"} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			s := updateWithHealthCheck(t, "update.order=start-first "+options)
			s.reportContainer(0)
			s.do("wait 1s\ntask t2 a COMPLETE")
			s.wantDesired("t1", api.TaskState_RUNNING)
			s.wantUpdate(api.UpdateStatus_PAUSED)
		})
	}
}

func TestUnhealthyTaskThatExitsCleanlyFailsAStopFirstUpdate(t *testing.T) {
	t.Parallel()
	s := updateWithHealthCheck(t, "restart=on-failure")
	s.do("task t2 a READY")
	s.do("task t1 a SHUTDOWN")
	s.do("task t2 a COMPLETE")
	s.wantUpdate(api.UpdateStatus_PAUSED)
}

func TestHealthyTaskMayComplete(t *testing.T) {
	t.Parallel()
	s := updateWithHealthCheck(t, "update.order=start-first restart=on-failure")
	s.reportContainer(42)
	s.wantDesired("t1", api.TaskState_SHUTDOWN)
	s.do("task t1 a SHUTDOWN\ntask t2 a COMPLETE")
	s.do("wait 10s")
	s.wantUpdate(api.UpdateStatus_COMPLETED)
}

func TestTaskWithoutAReportedProcessReplacesItsPredecessorLater(t *testing.T) {
	t.Parallel()
	s := updateWithHealthCheck(t, "update.order=start-first update.monitor=1s")
	s.reportContainer(0)
	s.do("wait 4s")
	s.wantDesired("t1", api.TaskState_RUNNING)
	s.wantUpdate(api.UpdateStatus_UPDATING)
	s.do("wait 2s")
	s.wantDesired("t1", api.TaskState_SHUTDOWN)
	s.do("task t1 a SHUTDOWN")
	s.wantUpdate(api.UpdateStatus_COMPLETED)
}

func TestServerWithAHealthCheckOnlyInItsImageReplacesNoTask(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web image=one traefik=true update.order=start-first restart=on-failure")
	s.do("task t1 a RUNNING")
	s.do("service web image=two")
	s.reportContainer(0)
	s.do("task t2 a COMPLETE")
	s.wantDesired("t1", api.TaskState_RUNNING)
	s.wantUpdate(api.UpdateStatus_PAUSED)
}
