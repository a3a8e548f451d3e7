package restore

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/store"
)

func TestOldTaskIsNamedUntilItsNodeReportsItsEnd(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		node api.NodeStatus_State
		task api.TaskState
		// later means that the task was created after the restore.
		later bool
		want  string
	}{
		"down":            {node: api.NodeStatus_DOWN, task: api.TaskState_RUNNING, want: "node a is down"},
		"a new leader":    {node: api.NodeStatus_UNKNOWN, task: api.TaskState_RUNNING, want: "node a was down"},
		"back, stopping":  {node: api.NodeStatus_READY, task: api.TaskState_RUNNING, want: "node a was down"},
		"back, stopped":   {node: api.NodeStatus_READY, task: api.TaskState_SHUTDOWN},
		"of a later time": {node: api.NodeStatus_READY, task: api.TaskState_RUNNING, later: true},
	} {
		s := backuptest.New(t, "db a data")
		s.EditNode("a", func(n *api.Node) { n.Status.State = test.node })
		task, _ := s.Store.Read().Tasks.Get("db-a")
		task = proto.CloneOf(task)
		task.DesiredState, task.Status.State = api.TaskState_SHUTDOWN, test.task
		s.Do(func(tx *store.Tx) error { return tx.Update(task) })
		ended := task.Meta.CreatedAt.AsTime().Add(time.Hour)
		if test.later {
			ended = ended.Add(-2 * time.Hour)
		}
		warnings := unstopped(s.Store.Read(), &skep.VolumeRestore{
			Phase: skep.VolumeRestore_ENDED, PhaseSince: timestamppb.New(ended), Restored: true,
			From: &skep.MoveEndpoint{NodeId: "a"}, To: &skep.MoveEndpoint{NodeId: "b"}, Data: []*skep.NodeData{{Name: "data"}},
		})
		if cause, _, _ := strings.Cut(strings.Join(warnings, ""), ","); cause != test.want {
			t.Errorf("%s: got %q, want %q", name, warnings, test.want)
		}
	}
}
