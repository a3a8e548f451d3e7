package dispatcher_test

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// ask poses as a swarmd whose engine has killed the task "hog" for memory and "ill" for its check, and has never
// started "dead". It hangs if asked about "silent".
func ask(ctx context.Context, _ pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
	id := request.GetReadCheck().GetTaskId()
	if id == "silent" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	check := &skep.NodeCheck{OutOfMemory: id == "hog", Killed: id == "ill", NeverStarted: id == "dead"}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Check{Check: check}}, nil
}

func TestKillIsStoredWithItsCause(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(pair.WithRecord(&api.Node{Id: "engine"}, pair.Record{Swarmd: "swarmd"}))
		c.create(pair.WithRecord(&api.Node{Id: "swarmd"}, pair.Record{Engine: "engine"}))
		want := map[string]string{"hog": "out of memory (limit 32MiB)", "killed": state.KilledError, "silent": state.KilledError}
		want["ill"], want["finished"] = state.KilledByCheck, ""
		for id := range want {
			limited := task(id, "engine")
			limited.Spec.Resources = &api.ResourceRequirements{Limits: &api.Resources{MemoryBytes: 32 << 20}}
			c.create(limited)
		}
		n := c.client("engine")
		defer n.stop()
		session := n.register()
		for _, report := range []string{"first", "repeated"} {
			var updates []*api.UpdateTaskStatusRequest_TaskStatusUpdate
			for id := range want {
				failed := update(id, api.TaskState_FAILED)
				failed.Status.Err = state.KilledError
				if id == "ill" || id == "finished" {
					failed = update(id, api.TaskState_COMPLETE)
				}
				updates = append(updates, failed)
			}
			codeOf(c.T, n.report(session, updates...), codes.OK)
			for id, cause := range want {
				if got := model.TaskCause(c.task(id)); got != cause {
					c.Errorf("%s report of %s: got %q, want %q", report, id, got, cause)
				}
			}
		}
	})
}

func TestTaskThatNeverStartedIsNotComplete(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(pair.WithRecord(&api.Node{Id: "engine"}, pair.Record{Swarmd: "swarmd"}))
		c.create(pair.WithRecord(&api.Node{Id: "swarmd"}, pair.Record{Engine: "engine"}))
		c.create(task("dead", "engine"))
		n := c.client("engine")
		defer n.stop()
		session := n.register()
		for _, report := range []string{"first", "repeated"} {
			codeOf(c.T, n.report(session, update("dead", api.TaskState_COMPLETE)), codes.OK)
			stored := c.task("dead")
			if stored.GetStatus().GetState() != api.TaskState_FAILED || !state.Cancelled(stored) {
				c.Errorf("%s report: the status is %v", report, stored.GetStatus())
			}
		}
	})
}
