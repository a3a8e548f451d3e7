package assignments

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

func TestNodeLearnsOnlyOfARefusal(t *testing.T) {
	t.Parallel()
	assigned := &api.Task{DesiredState: api.TaskState_RUNNING, Annotations: &api.Annotations{}}
	task := proto.CloneOf(assigned)
	state.SetListens(task)
	state.SetWait(task, state.Wait{For: state.ForCheck, AtWork: true})
	if !proto.Equal(asSent(task), assigned) {
		t.Errorf("the engine would stop waiting for the health check of %v", asSent(task))
	}
	state.SetWait(task, state.Wait{Refused: true})
	if asSent(task).DesiredState != api.TaskState_SHUTDOWN || sameAssignment(assigned, task) {
		t.Errorf("the engine would not stop %v", asSent(task))
	}
}
