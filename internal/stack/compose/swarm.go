package compose

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/volumes/claims"
)

// nodePin, followed by a node's ID, is the constraint that keeps a service with its bind mounts.
const nodePin = "node.id=="

// Swarm is what the translation of a project needs to know about its destination. The zero value is a swarm on
// this machine that has never had the project.
type Swarm struct {
	// Remote is set if no node has this machine's files.
	Remote bool
	// Node is the ID of the node on this machine, unless Remote is set.
	Node string
	// Services holds the deployed specs of the stack, by name.
	Services map[string]*api.ServiceSpec
	Claims   []*skep.VolumeClaim
	// Volumes names the volumes that the nodes report.
	Volumes []string
	// Configs holds the configs of the stack.
	Configs []*api.Config
}

// hasVolume reports whether the swarm may have data in a volume.
func (w Swarm) hasVolume(name string) bool {
	return w.mountsVolume(name) || slices.Contains(w.Volumes, name) ||
		slices.ContainsFunc(w.Claims, func(c *skep.VolumeClaim) bool {
			return c.Volume == name && claims.StateOf(c) != claims.Discarded
		})
}

func (w Swarm) mountsVolume(name string) bool {
	for _, spec := range w.Services {
		if slices.ContainsFunc(spec.GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool { return m.Source == name }) {
			return true
		}
	}
	return false
}

// sentFileLabels returns the labels for the config of a sent file. One that an earlier release has created gets none,
// so that unchanged files plan no change.
func (w Swarm) sentFileLabels(name string) map[string]string {
	for _, c := range w.Configs {
		a := c.GetSpec().GetAnnotations()
		isVersion := a.GetName() == name || a.GetLabels()[state.VersionOfLabel] == name
		if isVersion && a.GetLabels()[SentFileLabel] == "" {
			return nil
		}
	}
	return map[string]string{SentFileLabel: "true"}
}

func hasConfigAt(spec *api.ServiceSpec, target string) bool {
	return slices.ContainsFunc(spec.GetTask().GetContainer().GetConfigs(), func(c *api.ConfigReference) bool {
		return c.GetFile().GetName() == target
	})
}

// nodePath is a path on one node.
type nodePath struct{ node, path string }

// PinOf returns the node to which a project's service is pinned, or "".
func PinOf(spec *api.ServiceSpec) string {
	for _, constraint := range slices.Backward(spec.GetTask().GetPlacement().GetConstraints()) {
		if id, pins := strings.CutPrefix(constraint, nodePin); pins && state.FromCompose(spec) {
			return id
		}
	}
	return ""
}

// boundPaths returns the bind mounts of the deployed services, and then those that the given services have claimed.
func (w Swarm) boundPaths(services []string) []nodePath {
	var found []nodePath
	for _, name := range sortedKeys(w.Services) {
		node := PinOf(w.Services[name])
		for _, m := range w.Services[name].GetTask().GetContainer().GetMounts() {
			if m.Type == api.Mount_BIND && node != "" {
				found = append(found, nodePath{node, m.Source})
			}
		}
	}
	for _, c := range w.Claims {
		if path.IsAbs(c.Volume) && !claims.StateOf(c).Left() && slices.Contains(services, c.Service) {
			found = append(found, nodePath{c.NodeId, c.Volume})
		}
	}
	return found
}
