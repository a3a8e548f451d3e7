package inventorynode

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
	"skep/model/swarmname"
)

// describeComposeContainers returns the containers of Compose services that run, with the writers first, and those that can
// write once they are started. It reads none of their paths, so it covers folders anywhere on the machine.
func describeComposeContainers(containers []container.Summary) (running, stopped []*skep.ComposeContainer) {
	var withoutData []*skep.ComposeContainer
	for _, c := range composeServices(containers) {
		described := describeComposeContainer(c)
		described.Mounts = slices.DeleteFunc(hostfolders.WritableMounts(c.Mounts), (*skep.WritableMount).GetAnonymous)
		switch hasData := len(described.Mounts) > 0; {
		case localengine.MayWrite(c) && hasData:
			running = append(running, described)
		case localengine.MayWrite(c):
			withoutData = append(withoutData, described)
		case hasData && c.State != container.StateDead:
			stopped = append(stopped, described)
		}
	}
	return append(running, withoutData...), stopped
}

// composeDuplicates returns the running containers of Compose services of which the engine also runs a task. Only the node
// can tell that both run at the same time: to the leader, a report from before "docker compose down" looks the same.
func composeDuplicates(l *localengine.Listing) (duplicates []*skep.ComposeContainer) {
	hasTask := map[string]bool{} // by the name of the service
	for _, c := range l.Running {
		if localengine.IsTask(c.Labels, c.Names...) {
			hasTask[c.Labels[localengine.ServiceNameLabel]] = true
		}
	}
	for _, c := range composeServices(l.OfCompose) {
		described := describeComposeContainer(c)
		if localengine.MayWrite(c) && hasTask[swarmname.OfService(described.Project, described.Service)] {
			duplicates = append(duplicates, described)
		}
	}
	return duplicates
}

// composeServices returns the containers that "docker compose up" has created, sorted by name.
func composeServices(containers []container.Summary) []container.Summary {
	services := slices.DeleteFunc(slices.Clone(containers), func(c container.Summary) bool { return !localengine.IsComposeService(c) })
	slices.SortFunc(services, func(a, b container.Summary) int { return strings.Compare(localengine.NameOf(a), localengine.NameOf(b)) })
	return services
}

func describeComposeContainer(c container.Summary) *skep.ComposeContainer {
	return &skep.ComposeContainer{
		Name: localengine.NameOf(c), Project: c.Labels[localengine.ComposeProjectLabel], Service: c.Labels[localengine.ComposeServiceLabel],
	}
}
