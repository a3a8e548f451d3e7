package model

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
)

// checkReadSocket rejects a spec in which the label would not restrict the task as its author expects.
func checkReadSocket(spec *api.ServiceSpec) error {
	c := spec.GetTask().GetContainer()
	if _, misplaced := c.GetLabels()[state.DockerAPILabel]; misplaced {
		return Errorf(Invalid,
			"%s is a service label, not a container label: set it with --label or under deploy.labels",
			state.DockerAPILabel)
	}
	value, labelled := spec.GetAnnotations().GetLabels()[state.DockerAPILabel]
	switch {
	case !labelled:
		return nil
	case value != state.DockerAPIRead:
		return Errorf(Invalid, "label %s is %.80q: must be %s", state.DockerAPILabel, value, state.DockerAPIRead)
	case c == nil:
		return Errorf(Invalid, "label %s applies only to containers: remove it", state.DockerAPILabel)
	}
	socketDirs := []string{"/", "/run", "/run/skep", "/var", "/var/run", "/var/run/skep"}
	for _, m := range c.GetMounts() {
		mayHoldSocket := slices.Contains(socketDirs, path.Clean(m.GetSource())) || strings.Contains(m.GetSource(), "{{")
		if m.GetType() == api.Mount_BIND && mayHoldSocket {
			return Errorf(Invalid, "label %s cannot restrict a Docker socket that is reached through "+
				"the mount of %.80q: mount /var/run/docker.sock itself, without a template",
				state.DockerAPILabel, m.GetSource())
		}
	}
	return nil
}

// lacksReadSocket reports whether spec needs the read socket and node does not serve it.
func lacksReadSocket(node *api.Node, spec *api.TaskSpec) bool {
	return state.UsesReadSocket(spec) && !pair.ServesReadSocket(node)
}
