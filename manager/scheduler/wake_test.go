package scheduler

import (
	"testing"

	"skep/api"
	"skep/model"
)

// An unschedulable task is not woken by events from nodes where it still does not fit.
func TestWaitingClassWakesOnlyForCandidateNodes(t *testing.T) {
	t.Parallel()
	v := manyNodes(t, 10)
	waitForRoom(t, v, 100, false)
	node := v.nodes[7]
	active := node.object
	paused := model.Shallow(active)
	paused.Spec = &api.NodeSpec{Annotations: active.GetSpec().GetAnnotations(), Availability: api.NodeSpec_PAUSE}
	run := pendingTask(1<<30, "web", nil)
	run.NodeId, run.Status = node.id, &api.TaskStatus{State: api.TaskState_RUNNING}
	end := model.Shallow(run)
	end.Status = &api.TaskStatus{State: api.TaskState_COMPLETE}
	v.woken = v.woken[:0]
	v.applyNode(active, paused)
	v.applyNode(paused, active)
	v.applyTask(nil, run)
	v.applyTask(run, end)
	if len(v.woken) != 0 {
		t.Errorf("%d services are looked at again, though no node has room for them", len(v.woken))
	}
	larger := model.Shallow(active)
	larger.Description = &api.NodeDescription{Resources: &api.Resources{NanoCpus: 2000e9}}
	v.applyNode(active, larger)
	if len(v.woken) == 0 {
		t.Error("none is looked at again when a node has room for all")
	}
}
