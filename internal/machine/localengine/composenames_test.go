package localengine

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

func TestComposeNameIsReportedUntilATaskSucceedsItsContainer(t *testing.T) {
	t.Parallel()
	ofCompose := func(id string, created int64) []container.Summary {
		return []container.Summary{{
			ID: strings.Repeat(id, 64), Created: created, State: container.StateExited,
			Labels: map[string]string{composeProjectLabel: "shop", composeServiceLabel: "db", composeNumberLabel: "1"},
			Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: "shop_data", RW: true}},
		}}
	}
	oneOff := ofCompose("c", 3)
	oneOff[0].Labels[composeOneOffLabel] = "True"
	task := []container.Summary{{Names: []string{"/shop_db.1.t1"}, Labels: map[string]string{taskIDLabel: "t1"}}}
	inherited := map[string]string{strings.Repeat("a", 64): "first"}
	stored := ComposeNames{}
	d := &Disk{EditComposeNames: func(edit func(ComposeNames) bool) error { edit(stored); return nil }}
	for _, step := range []struct {
		name string
		listing
		want string
	}{
		{"compose up", listing{ofCompose: ofCompose("a", 1)}, "shop_db.1 aaaaaaaaaaaa"},
		{"the engine tells the name", listing{ofCompose: ofCompose("a", 1), hostNames: inherited}, "shop_db.1 first"},
		{"the engine is busy", listing{ofCompose: ofCompose("a", 1)}, "shop_db.1 first"},
		{"compose run", listing{ofCompose: oneOff}, "shop_db.1 first"},
		{"compose down", listing{}, "shop_db.1 first"},
		{"a task runs", listing{running: task}, ""},
		{"the container is still there", listing{ofCompose: ofCompose("a", 1)}, ""},
		{"back under Compose", listing{ofCompose: ofCompose("b", 2)}, "shop_db.1 bbbbbbbbbbbb"},
	} {
		got := ""
		for _, n := range d.composeNames(t.Context(), &step.listing) {
			got += n.Replica + " " + n.HostName
		}
		if got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
