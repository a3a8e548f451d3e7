package model

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

// Outdated reports whether an update of service must replace task. node is the task's node, or
// nil if it has none.
//
// Two differences are ignored: registry credentials, unless the task was rejected and will not be
// restarted, and placement if the node satisfies the new constraints or the task is shutting down.
// A task that cannot keep one of its ingress ports open is outdated whatever its spec.
func Outdated(service *api.Service, task *api.Task, node *api.Node) bool {
	if state.MissesPorts(task) {
		return true
	}
	if v := task.GetSpecVersion(); v != nil && service.GetSpecVersion() != nil && v.GetIndex() == service.GetSpecVersion().GetIndex() {
		return false
	}
	allocated := task.GetEndpoint() != nil || task.GetStatus().GetState() >= api.TaskState_PENDING
	if allocated && !sameEndpoint(service.GetSpec().GetEndpoint(), task.GetEndpoint().GetSpec()) {
		return true
	}
	want, have := service.GetSpec().GetTask(), task.GetSpec()
	if want == nil || have == nil {
		return want != have
	}
	ignorePlacement := !Wanted(task.GetDesiredState()) || node != nil && MeetsConstraints(node, want.GetPlacement())
	if !proto.Equal(want.GetPlacement(), have.GetPlacement()) && ignorePlacement {
		have = Shallow(have)
		have.Placement = want.GetPlacement()
	}
	if task.GetStatus().GetState() == api.TaskState_REJECTED && !Wanted(task.GetDesiredState()) {
		return !proto.Equal(want, have)
	}
	return !SameTask(want, have)
}

func sameEndpoint(a, b *api.EndpointSpec) bool {
	return proto.Equal(a, b) || proto.Size(a) == 0 && proto.Size(b) == 0
}

func withoutPull(spec *api.TaskSpec) *api.TaskSpec {
	c := spec.GetContainer()
	if c.GetPullOptions() == nil {
		return spec
	}
	c = Shallow(c)
	c.PullOptions = nil
	spec = Shallow(spec)
	spec.Runtime = &api.TaskSpec_Container{Container: c}
	return spec
}
