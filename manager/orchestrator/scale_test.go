package orchestrator_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"skep/api"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// An agent gets one message per commit. Writing in slot order would send one message per task.
func TestRemovalIsBatchedByNode(t *testing.T) {
	t.Parallel()
	const nodes, replicas = 4, 16
	for change, want := range map[string]int{
		"service web replicas=0": replicas,
		"service web replicas=8": replicas / 2,
		"remove service web":     replicas,
	} {
		t.Run(change, func(t *testing.T) {
			t.Parallel()
			c := looptest.New(orchestrator.Loop())
			for i := range nodes {
				c.Draw(t, fmt.Sprintf("node n%d", i))
			}
			c.Draw(t, fmt.Sprintf("service web replicas=%d", replicas))
			c.Settle(t)
			for i := range replicas {
				c.Draw(t, fmt.Sprintf("task t%d n%d RUNNING", i+1, i%nodes))
			}
			_, changes := c.Store.Subscribe(1000, store.AllKey())
			defer changes.Close()
			c.Draw(t, change)
			c.Settle(t)
			var on []string
			commits, _ := changes.Take()
			for _, commit := range commits {
				for _, change := range commit.Changes {
					if task, ok := change.New.(*api.Task); ok && task.GetDesiredState() == api.TaskState_REMOVE {
						on = append(on, task.GetNodeId())
					}
				}
			}
			if told := slices.Compact(slices.Clone(on)); len(on) != want || len(told) != nodes {
				t.Errorf("got %d tasks removed, on %v, want %d, node by node", len(on), on, want)
			}
		})
	}
}

// A step must not split a slot, or a terminal task left behind in it would be replaced.
func TestZeroReplicasCreatesNoTasks(t *testing.T) {
	t.Parallel()
	const replicas = 300 // more than fit in one step
	c := looptest.New(orchestrator.Loop())
	c.Draw(t, "node a\nnode b")
	c.Draw(t, fmt.Sprintf("service web replicas=%d", replicas))
	c.Settle(t)
	tasks := c.Tasks()
	c.Do(t, func(tx *store.Tx) error {
		for _, task := range tasks {
			old := model.Shallow(task)
			old.Id, old.NodeId, old.DesiredState = "old-"+task.GetId(), "a", api.TaskState_SHUTDOWN
			old.Status = &api.TaskStatus{State: api.TaskState_SHUTDOWN}
			runs := model.Shallow(task)
			runs.NodeId, runs.Status = "b", &api.TaskStatus{State: api.TaskState_RUNNING}
			if err := errors.Join(tx.Create(old), tx.Update(runs)); err != nil {
				return err
			}
		}
		return nil
	})
	c.Settle(t)
	c.Draw(t, "service web replicas=0")
	c.Settle(t)
	if n := len(c.Tasks()); n != 2*replicas {
		t.Errorf("there are %d tasks, want the %d that there were", n, 2*replicas)
	}
	for _, task := range c.Tasks() {
		if task.GetDesiredState() != api.TaskState_REMOVE {
			t.Fatalf("%v is to stay", task)
		}
	}
}
