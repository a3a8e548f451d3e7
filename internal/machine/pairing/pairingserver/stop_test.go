package pairingserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/machine/pairing/pairingserver"
	"skep/model"
)

// stopEngine runs a service on e1 whose task exits with 0 after the engine's stop is announced. It returns that task.
func (c *cluster) stopEngine() *api.Task {
	c.pair("worker", request("e1", ""))
	c.service("db", `container { image: "db" stop_grace_period { seconds: 20 } } restart { condition: ON_FAILURE }
		placement { constraints: "node.id==e1" }`)
	old := c.task("db")
	c.reportState(old, api.TaskState_RUNNING)
	c.announceStop()
	c.reportState(old, api.TaskState_COMPLETE)
	old, _ = c.store.Read().Tasks.Get(old.Id)
	return old
}

func (c *cluster) announceStop() {
	must((&pairingserver.EngineStops{Store: c.store}).AnnounceEngineStop(c.as("e1"), &skep.AnnounceEngineStopRequest{}))
	settle()
}

func (c *cluster) reportState(t *api.Task, state api.TaskState) {
	must(c.connect(t.NodeId).UpdateTaskStatus(c.Context(), &api.UpdateTaskStatusRequest{
		SessionId: c.session(t.NodeId).SessionId,
		Updates:   []*api.UpdateTaskStatusRequest_TaskStatusUpdate{{TaskId: t.Id, Status: &api.TaskStatus{State: state}}},
	}))
	settle()
}

// assignedAfter returns how long e1 waits for its assignments in the session that it asks for.
func (c *cluster) assignedAfter(r *api.SessionRequest) time.Duration {
	engine, start := c.connect("e1"), time.Now()
	session := must(must(engine.Session(c.Context(), r)).Recv())
	must(must(engine.Assignments(c.Context(), &api.AssignmentsRequest{SessionId: session.SessionId})).Recv())
	return time.Since(start)
}

func TestTasksReturnOnceTheirEngineHasRestarted(t *testing.T) {
	run(t, func(c *cluster) {
		old := c.stopEngine()
		c.equal("state", old.Status.State, api.TaskState_SHUTDOWN)
		c.equal("cause", model.TaskCause(old), "its machine or Docker Engine was shut down or restarted")
		c.equal("replaced", c.task("db").Id != old.Id, true)
		c.equal("still paired", must(c.server.Pair(c.as("worker"), request("e1", ""))).Paired, true)

		description := parse(&api.NodeDescription{}, `engine { plugins { type: "Network" name: "overlay" } }`)
		c.equal("held after the restart", c.assignedAfter(&api.SessionRequest{Description: description}) > 5*time.Second, false)
	})
}

func TestEngineThatDoesNotStopGetsTasksAgain(t *testing.T) {
	run(t, func(c *cluster) {
		c.stopEngine()
		synctest.Wait()
		waited := c.assignedAfter(&api.SessionRequest{SessionId: c.session("e1").SessionId})
		c.equal("held for the grace period and the margin", waited.Round(10*time.Second), 140*time.Second)
	})
}

func TestStoppingEngineGetsOnlyStops(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("worker", request("e1", ""))
		c.service("db", `container { image: "db" } placement { constraints: "node.id==e1" }`)
		old := c.task("db")
		c.reportState(old, api.TaskState_RUNNING)
		stream := must(c.connect("e1").Assignments(c.Context(), &api.AssignmentsRequest{SessionId: c.session("e1").SessionId}))
		must(stream.Recv())

		c.announceStop()
		changes := must(stream.Recv()).Changes
		c.equal("changes", len(changes), 1)
		c.equal("task", changes[0].Assignment.GetTask().Id, old.Id)
		c.equal("order", changes[0].Assignment.GetTask().DesiredState, api.TaskState_SHUTDOWN)

		c.reportState(old, api.TaskState_SHUTDOWN)
		start := time.Now()
		c.equal("next message", must(stream.Recv()).Type, api.AssignmentsMessage_COMPLETE)
		c.equal("held back", time.Since(start) > time.Minute, true)
	})
}

func TestNewTasksAvoidAStoppingEngine(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("worker", request("e1", ""))
		c.service("busy", `container { image: "busy" } placement { constraints: "node.id==e2" }`)
		c.service("web", `container { image: "web" }`)
		c.equal("first node", c.task("web").NodeId, "e1")
		c.reportState(c.task("web"), api.TaskState_RUNNING)
		c.announceStop()
		c.equal("next node", c.task("web").NodeId, "e2")
	})
}
