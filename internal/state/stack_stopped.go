package state

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// StackStopped reports whether a service was stopped with its stack. It then runs no task, whatever its mode.
func StackStopped(spec *api.ServiceSpec) bool { return serviceLabel(spec, StackStoppedLabel) == "true" }

// WithStackStopped returns spec, or a copy of it, for which [StackStopped] reports stopped.
func WithStackStopped(spec *api.ServiceSpec, stopped bool) *api.ServiceSpec {
	if spec == nil || StackStopped(spec) == stopped {
		return spec
	}
	spec = proto.CloneOf(spec)
	if stopped {
		proto.Merge(spec, &api.ServiceSpec{Annotations: &api.Annotations{Labels: map[string]string{StackStoppedLabel: "true"}}})
	} else {
		delete(spec.Annotations.Labels, StackStoppedLabel)
	}
	return spec
}
