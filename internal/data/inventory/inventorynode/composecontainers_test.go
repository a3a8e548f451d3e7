package inventorynode

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/api/skep"
	"skep/internal/engine/localengine"
)

func TestComposeContainersByState(t *testing.T) {
	t.Parallel()
	data := []container.MountPoint{{Type: mount.TypeVolume, Name: "shop_data", Destination: "/data", RW: true}}
	of := func(name, service string, state container.ContainerState, mounts []container.MountPoint) container.Summary {
		labels := map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: service}
		return container.Summary{Names: []string{"/" + name}, Labels: labels, State: state, Mounts: mounts}
	}
	oneOff, task := of("one-off", "web", container.StateRunning, data), of("shop_web.1.t1", "web", container.StateRunning, data)
	leftover := of("leftover", "db", container.StateExited, data)
	oneOff.Labels[localengine.ComposeOneOffLabel], leftover.Labels[localengine.ComposeOneOffLabel] = "True", "True"
	task.Labels[localengine.TaskIDLabel], task.Labels[localengine.ServiceNameLabel] = "t1", "shop_web"
	l := &localengine.Listing{Running: []container.Summary{task}, OfCompose: []container.Summary{
		of("running", "db", container.StateRunning, data), of("paused", "db", container.StatePaused, data),
		of("exited", "db", container.StateExited, data), of("created", "db", container.StateCreated, data),
		of("dead", "db", container.StateDead, data),
		of("web", "web", container.StateRunning, nil), of("stopped-web", "web", container.StateExited, nil),
		oneOff, leftover, task,
	}}
	expect := func(what string, containers []*skep.ComposeContainer, want ...string) {
		t.Helper()
		var got []string
		for _, c := range containers {
			got = append(got, c.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	running, stopped := describeComposeContainers(l.OfCompose)
	expect("running", running, "paused", "running", "web")
	expect("stopped", stopped, "created", "exited")
	expect("duplicates", composeDuplicates(l), "web")
}
