package state

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// DockerAPIRead is the only value of DockerAPILabel.
const DockerAPIRead = "read"

// UsesReadSocket reports whether a task's Docker socket must have the read role.
func UsesReadSocket(spec *api.TaskSpec) bool {
	_, ok := spec.GetContainer().GetLabels()[ReadSocketLabel]
	return ok
}

// WithReadSocket returns spec with ReadSocketLabel exactly if it has DockerAPILabel. The setting
// must be part of the task spec: a task takes its service's labels only when it is allocated, and
// they may then belong to a later spec with other mounts.
func WithReadSocket(spec *api.ServiceSpec) *api.ServiceSpec {
	wanted := hasLabel(spec, DockerAPILabel)
	if wanted == UsesReadSocket(spec.GetTask()) || spec.GetTask().GetContainer() == nil {
		return spec
	}
	spec = proto.CloneOf(spec)
	c := spec.Task.GetContainer()
	if wanted {
		labels := map[string]string{ReadSocketLabel: DockerAPIRead}
		maps.Copy(labels, c.Labels)
		c.Labels = labels
	} else {
		delete(c.Labels, ReadSocketLabel)
	}
	return spec
}
