package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
)

// describeComposeContainers returns the containers of Compose services that can write to a volume or a folder now.
// It reads none of their paths, so it covers folders anywhere on the machine.
func describeComposeContainers(containers []container.Summary) []*skep.ComposeContainer {
	var described []*skep.ComposeContainer
	for _, c := range containers {
		if !isComposeService(c) || !mayWrite(c) {
			continue
		}
		mounts := slices.DeleteFunc(writableMounts(c.Mounts), (*skep.WritableMount).GetAnonymous)
		if len(mounts) > 0 {
			described = append(described, &skep.ComposeContainer{
				Name: nameOf(c), Project: c.Labels[composeProjectLabel], Service: c.Labels[composeServiceLabel], Mounts: mounts,
			})
		}
	}
	slices.SortFunc(described, func(a, b *skep.ComposeContainer) int { return strings.Compare(a.Name, b.Name) })
	return described
}

// mayWrite reports whether c runs, or will go on by itself after a pause or a restart.
func mayWrite(c container.Summary) bool {
	return c.State != container.StateExited && c.State != container.StateCreated && c.State != container.StateDead
}
