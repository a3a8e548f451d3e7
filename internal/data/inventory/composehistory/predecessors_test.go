package composehistory

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/engine/localengine"
)

func TestPredecessorOutlastsItsContainer(t *testing.T) {
	t.Parallel()
	ofCompose := func(source string, created int64, state container.ContainerState) []container.Summary {
		return []container.Summary{{
			Created: created, State: state, Labels: map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db"},
			Mounts: []container.MountPoint{{Type: mount.TypeBind, Source: source, Destination: "/data", RW: true}},
		}}
	}
	start := time.Unix(1000, 0)
	var stored []Predecessor
	for _, step := range []struct {
		name       string
		containers []container.Summary
		superseded []string
		after      time.Duration
		want       string
	}{
		{name: "compose up", containers: ofCompose("/srv/a", 1, container.StateRunning), want: "/srv/a db:1"},
		{name: "a container that never ran", containers: ofCompose("/srv/b", 2, container.StateCreated), want: "/srv/a db:1"},
		{name: "another service is superseded", superseded: []string{"shop_web"}, want: "/srv/a db:1"},
		{name: "it is superseded", superseded: []string{"shop_db"}, want: "/srv/a"},
		{name: "the container is listed again", containers: ofCompose("/srv/a", 1, container.StateExited), want: "/srv/a"},
		{name: "back under Compose", containers: ofCompose("/srv/c", 3, container.StateRunning), want: "/srv/c db:1"},
		{name: "stopped for long", containers: ofCompose("/srv/c", 3, container.StateExited), after: predecessorLifetime, want: "/srv/c db:1"},
		{name: "compose down", after: predecessorLifetime, want: "/srv/c db:1"},
		{name: "removed for long", after: 2 * predecessorLifetime},
	} {
		stored = nextPredecessors(stored, latestContainers(step.containers), step.superseded, start.Add(step.after))
		got := ""
		for i, p := range stored {
			if !p.ImageRead {
				stored[i].ImageRead, stored[i].Tag = true, " db:1"
			}
			got += p.Mounts[0].Source + stored[i].Tag
		}
		if got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
