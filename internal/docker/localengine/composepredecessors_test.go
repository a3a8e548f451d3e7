package localengine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

func TestPredecessorOutlastsItsContainerUntilATaskRuns(t *testing.T) {
	t.Parallel()
	ofCompose := func(source string, created int64, state container.ContainerState) []container.Summary {
		return []container.Summary{{
			Created: created, State: state, Labels: map[string]string{composeProjectLabel: "shop", composeServiceLabel: "db"},
			Mounts: []container.MountPoint{{Type: mount.TypeBind, Source: source, Destination: "/data", RW: true}},
		}}
	}
	task := func(service string) []container.Summary {
		return []container.Summary{{Names: []string{"/" + service + ".1.t"}, Labels: map[string]string{taskIDLabel: "t", serviceNameLabel: service}}}
	}
	start := time.Unix(1000, 0)
	var stored []ComposePredecessor
	for _, step := range []struct {
		name    string
		listing listing
		want    string
	}{
		{"compose up", listing{ofCompose: ofCompose("/srv/a", 1, container.StateRunning)}, "/srv/a"},
		{"a container that never ran", listing{ofCompose: ofCompose("/srv/b", 2, container.StateCreated)}, "/srv/a"},
		{"another service's task runs", listing{running: task("shop_web")}, "/srv/a"},
		{"its task runs", listing{running: task("shop_db")}, ""},
		{"the container is listed again", listing{ofCompose: ofCompose("/srv/a", 1, container.StateExited)}, ""},
		{"back under Compose", listing{ofCompose: ofCompose("/srv/c", 3, container.StateRunning)}, "/srv/c"},
		{"stopped for long", listing{at: start.Add(predecessorLifetime), ofCompose: ofCompose("/srv/c", 3, container.StateExited)}, "/srv/c"},
		{"compose down", listing{at: start.Add(predecessorLifetime)}, "/srv/c"},
		{"removed for long", listing{at: start.Add(2 * predecessorLifetime)}, ""},
	} {
		if step.listing.at.IsZero() {
			step.listing.at = start
		}
		stored = nextPredecessors(stored, latestContainers(step.listing.ofCompose), &step.listing)
		got := ""
		for _, p := range withoutSuccessor(stored) {
			got += p.Mounts[0].Source
		}
		if got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

func TestImageOfATagThatATaskHasRunIsNotReported(t *testing.T) {
	t.Parallel()
	var tags []string
	for _, p := range withoutSuccessor([]ComposePredecessor{
		{Project: "shop", Service: "db", Tag: "db:1"},
		{Project: "shop", Service: "tools", Tag: "app:1"},
		{Project: "shop", Service: "web", Tag: "app:1", Succeeded: true},
		{Project: "wiki", Service: "web", Tag: "app:1"},
	}) {
		tags = append(tags, p.Tag)
	}
	if want := []string{"db:1", "", "app:1"}; !slices.Equal(tags, want) {
		t.Errorf("got %q, want %q", tags, want)
	}
}

func TestPulledDigests(t *testing.T) {
	t.Parallel()
	own, other := "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	pulled := []string{"localhost:1/postgres@" + other, "postgres@" + own}
	for image, want := range map[string]string{
		"postgres": "postgres:latest", "library/postgres:17": "postgres:17", "postgres:17@" + own: "", "shop-web": "", own: "",
	} {
		tag, digests := pulledDigests(image, pulled)
		if tag != want || slices.Equal(digests, []string{own}) != (want != "") {
			t.Errorf("%s: got %q with %v, want %q", image, tag, digests, want)
		}
	}
}
