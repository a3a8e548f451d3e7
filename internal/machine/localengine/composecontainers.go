package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/state/swarmname"
)

// describeComposeContainers returns the containers of Compose services that run, with the writers first, and those that can
// write once they are started. It reads none of their paths, so it covers folders anywhere on the machine.
func describeComposeContainers(containers []container.Summary) (running, stopped []*skep.ComposeContainer) {
	var withoutData []*skep.ComposeContainer
	for _, c := range composeServices(containers) {
		described := describeComposeContainer(c)
		described.Mounts = slices.DeleteFunc(writableMounts(c.Mounts), (*skep.WritableMount).GetAnonymous)
		switch hasData := len(described.Mounts) > 0; {
		case mayWrite(c) && hasData:
			running = append(running, described)
		case mayWrite(c):
			withoutData = append(withoutData, described)
		case hasData && c.State != container.StateDead:
			stopped = append(stopped, described)
		}
	}
	return append(running, withoutData...), stopped
}

// composeDuplicates returns the running containers of Compose services of which the engine also runs a task. Only the node
// can tell that both run at the same time: to the leader, a report from before "docker compose down" looks the same.
func composeDuplicates(l *listing) (duplicates []*skep.ComposeContainer) {
	hasTask := map[string]bool{} // by the name of the service
	for _, c := range l.running {
		if IsTask(c.Labels, c.Names...) {
			hasTask[c.Labels[serviceNameLabel]] = true
		}
	}
	for _, c := range composeServices(l.ofCompose) {
		described := describeComposeContainer(c)
		if mayWrite(c) && hasTask[swarmname.OfService(described.Project, described.Service)] {
			duplicates = append(duplicates, described)
		}
	}
	return duplicates
}

// composeServices returns the containers that "docker compose up" has created, sorted by name.
func composeServices(containers []container.Summary) []container.Summary {
	services := slices.DeleteFunc(slices.Clone(containers), func(c container.Summary) bool { return !isComposeService(c) })
	slices.SortFunc(services, func(a, b container.Summary) int { return strings.Compare(nameOf(a), nameOf(b)) })
	return services
}

func describeComposeContainer(c container.Summary) *skep.ComposeContainer {
	return &skep.ComposeContainer{Name: nameOf(c), Project: c.Labels[composeProjectLabel], Service: c.Labels[composeServiceLabel]}
}

// mayWrite reports whether c runs, or will go on by itself after a pause or a restart.
func mayWrite(c container.Summary) bool {
	return c.State != container.StateExited && c.State != container.StateCreated && c.State != container.StateDead
}
