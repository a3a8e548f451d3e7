package orchestrator

import (
	"testing"

	"skep/api"
	"skep/internal/state"
)

func TestNextSpec(t *testing.T) {
	t.Parallel()
	nodeDown := func(t *api.Task) { state.SetDisconnected(t, true, testTime()) }
	replacing := func(t *api.Task) { state.SetReplaces(t, "t1") }
	secretRemoved := func(t *api.Task) { t.Spec.GetContainer().Secrets = []*api.SecretReference{{SecretId: "gone"}} }
	for _, c := range []struct {
		name   string
		status api.UpdateStatus_UpdateState
		rule   specRule
		image  string
		tasks  []*api.Task // the last one is replaced
	}{
		{"new slot", api.UpdateStatus_UPDATING, specCurrent, "two", nil},
		{"rejected", api.UpdateStatus_UPDATING, specFallback, "one", []*api.Task{
			taskIn(api.TaskState_SHUTDOWN, v1, stoppedFor(state.StopUpdated)),
			taskIn(api.TaskState_REJECTED, v2),
		}},
		{"rejected after the new spec has started", api.UpdateStatus_UPDATING, specCurrent, "two", []*api.Task{
			taskIn(api.TaskState_SHUTDOWN, v1, stoppedFor(state.StopUpdated)),
			taskIn(api.TaskState_FAILED, v2, stoppedFor(state.NoStopReason)),
			taskIn(api.TaskState_REJECTED, v2),
		}},
		{"new slot while paused", api.UpdateStatus_PAUSED, specWhilePaused, "one", nil},
		{"new slot in a paused rollback", api.UpdateStatus_ROLLBACK_PAUSED, specWhilePaused, "two", nil},
		{"paused before the takeover", api.UpdateStatus_PAUSED, specWhilePaused, "one", []*api.Task{
			taskIn(api.TaskState_FAILED, v1, stoppedFor(state.NoStopReason)),
			taskIn(api.TaskState_FAILED, v2, replacing),
		}},
		{"paused after the takeover", api.UpdateStatus_PAUSED, specWhilePaused, "two", []*api.Task{
			taskIn(api.TaskState_SHUTDOWN, v1, stoppedFor(state.StopUpdated)),
			taskIn(api.TaskState_FAILED, v2, replacing),
		}},
		{"moved", api.UpdateStatus_UPDATING, specInherited, "one", []*api.Task{taskIn(api.TaskState_RUNNING, v1)}},
		{"ended in an outage", api.UpdateStatus_UPDATING, specInherited, "one", []*api.Task{taskIn(api.TaskState_FAILED, v1, nodeDown)}},
		{"failed", api.UpdateStatus_UPDATING, specCurrent, "two", []*api.Task{taskIn(api.TaskState_FAILED, v1)}},
		{"moved in a rollback", api.UpdateStatus_ROLLBACK_STARTED, specCurrent, "two", []*api.Task{taskIn(api.TaskState_RUNNING, v1)}},
		{"moved without its secret", api.UpdateStatus_UPDATING, specCurrent, "two", []*api.Task{taskIn(api.TaskState_RUNNING, v1, secretRemoved)}},
	} {
		p, svc := slotInUpdate(t, c.status, c.tasks)
		got := p.nextSpec(svc, c.tasks, lastOccupant(c.tasks))
		if image := got.spec.GetContainer().GetImage(); got.rule != c.rule || image != c.image {
			t.Errorf("%s: got image %s by rule %d, want %s by rule %d", c.name, image, got.rule, c.image, c.rule)
		}
	}
}
