package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
)

// The labels that an engine sets on the container of each task.
const (
	TaskIDLabel      = "com.docker.swarm.task.id"
	ServiceNameLabel = "com.docker.swarm.service.name"
)

// The labels that Compose sets on its containers.
const (
	ComposeProjectLabel = "com.docker.compose.project"
	ComposeServiceLabel = "com.docker.compose.service"
	ComposePathLabel    = "com.docker.compose.project.working_dir"
	ComposeOneOffLabel  = "com.docker.compose.oneoff"
	ComposeNumberLabel  = "com.docker.compose.container-number"
)

// IsTask reports whether a container with these labels and names belongs to a task. A container
// inherits the label from an image that was committed from a task, but not the name.
func IsTask(labels map[string]string, names ...string) bool {
	id := labels[TaskIDLabel]
	return id != "" && slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "."+id) })
}

// IsTaskEvent reports whether event is about the container of a task.
func IsTaskEvent(event events.Message) bool {
	return event.Type == events.ContainerEventType && IsTask(event.Actor.Attributes, event.Actor.Attributes["name"])
}

// IsComposeService reports whether "docker compose up" has created c.
func IsComposeService(c container.Summary) bool {
	return c.Labels[ComposeOneOffLabel] != "True" && !IsTask(c.Labels, c.Names...)
}
