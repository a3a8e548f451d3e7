package model

import (
	"github.com/distribution/reference"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// KeepCredentials returns next with old's registry credentials if next has none. Reads redact
// credentials, so a read-modify-write would otherwise drop them. They are never carried over to a
// different registry.
func KeepCredentials(old, next *api.ServiceSpec) *api.ServiceSpec {
	if hasCredentials(next.GetTask()) {
		return next
	}
	return withCredentialsOf(old, next)
}

// withCredentialsOf returns spec with the registry credentials of source, if source has any and both
// use the same registry.
func withCredentialsOf(source, spec *api.ServiceSpec) *api.ServiceSpec {
	from, to := source.GetTask().GetContainer(), spec.GetTask().GetContainer()
	if from.GetPullOptions() == nil || to == nil || registryOf(from) != registryOf(to) {
		return spec
	}
	spec, to = Shallow(spec), Shallow(to)
	to.PullOptions = from.GetPullOptions()
	spec.Task = Shallow(spec.Task)
	spec.Task.Runtime = &api.TaskSpec_Container{Container: to}
	return spec
}

// SameTask reports whether two task specs are equal apart from their registry credentials.
func SameTask(a, b *api.TaskSpec) bool { return proto.Equal(withoutPull(a), withoutPull(b)) }

func sameCredentials(a, b *api.ServiceSpec) bool {
	return proto.Equal(a.GetTask().GetContainer().GetPullOptions(), b.GetTask().GetContainer().GetPullOptions())
}

// registryOf returns the image's registry host, or "" if the reference is invalid.
func registryOf(c *api.ContainerSpec) string {
	name, err := reference.ParseNormalizedNamed(c.GetImage())
	if err != nil {
		return ""
	}
	return reference.Domain(name)
}
