package model_test

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/internal/testing/badinput"
	"skep/model"
)

// A new task field must be covered by the digest, or nodes would miss changes to it.
func TestAssignmentDigestCoversEveryTaskField(t *testing.T) {
	t.Parallel()
	sum := func(task *api.Task) model.AssignmentDigest {
		var hasher model.AssignmentHasher
		return hasher.Task(task, task.GetStatus())
	}
	task, full := &api.Task{Status: &api.TaskStatus{}}, &api.Task{}
	badinput.Fill(full.ProtoReflect(), 3, "other")
	for _, c := range []struct {
		of      func(*api.Task) protoreflect.Message
		ignored map[protoreflect.Name]bool // the managers' bookkeeping
	}{
		{(*api.Task).ProtoReflect, map[protoreflect.Name]bool{"meta": true}},
		{func(t *api.Task) protoreflect.Message { return t.GetStatus().ProtoReflect() }, map[protoreflect.Name]bool{"applied_by": true, "applied_at": true}},
	} {
		fields := c.of(task).Descriptor().Fields()
		for i := range fields.Len() {
			field, changed := fields.Get(i), proto.CloneOf(task)
			c.of(changed).Set(field, c.of(full).Get(field))
			counts := sum(changed) != sum(task)
			if counts == c.ignored[field.Name()] {
				t.Errorf("%s affects the digest: %v", field.FullName(), counts)
			}
		}
	}
}

func BenchmarkAssignmentDigest(b *testing.B) {
	task := &api.Task{
		Id: "t1", ServiceId: "web", NodeId: "n1", Slot: 7, DesiredState: api.TaskState_RUNNING, SpecVersion: &api.Version{Index: 7},
		Spec:   &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web", Command: []string{"sh"}}}},
		Status: &api.TaskStatus{State: api.TaskState_RUNNING, Message: "started"},
	}
	var hasher model.AssignmentHasher
	b.ReportAllocs()
	for b.Loop() {
		hasher.Task(task, task.GetStatus())
	}
}
