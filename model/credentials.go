package model

import (
	"github.com/distribution/reference"

	"skep/api"
)

// KeepCredentials returns next with old's registry credentials if next has none. Reads redact
// credentials, so a read-modify-write would otherwise drop them. They are never carried over to a
// different registry.
func KeepCredentials(old, next *api.ServiceSpec) *api.ServiceSpec {
	before, after := old.GetTask().GetContainer(), next.GetTask().GetContainer()
	if before.GetPullOptions() == nil || after == nil || after.GetPullOptions() != nil || registryOf(before) != registryOf(after) {
		return next
	}
	next, after = Shallow(next), Shallow(after)
	after.PullOptions = before.GetPullOptions()
	next.Task = Shallow(next.Task)
	next.Task.Runtime = &api.TaskSpec_Container{Container: after}
	return next
}

// registryOf returns the image's registry host, or "" if the reference is invalid.
func registryOf(c *api.ContainerSpec) string {
	name, err := reference.ParseNormalizedNamed(c.GetImage())
	if err != nil {
		return ""
	}
	return reference.Domain(name)
}
