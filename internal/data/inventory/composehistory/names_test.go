package composehistory

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/engine/localengine"
)

func TestComposeNameIsReportedUntilATaskSucceedsItsContainer(t *testing.T) {
	t.Parallel()
	ofCompose := func(id string, created int64) []container.Summary {
		return []container.Summary{{
			ID: strings.Repeat(id, 64), Created: created, State: container.StateExited,
			Labels: map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db", localengine.ComposeNumberLabel: "1"},
			Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: "shop_data", RW: true}},
		}}
	}
	oneOff := ofCompose("c", 3)
	oneOff[0].Labels[localengine.ComposeOneOffLabel] = "True"
	task := []container.Summary{{Names: []string{"/shop_db.1.t1"}, Labels: map[string]string{localengine.TaskIDLabel: "t1"}}}
	inherited := map[string]string{strings.Repeat("a", 64): "first"}
	stored := Names{}
	recorder := &Recorder{EditNames: func(edit func(Names) bool) error { edit(stored); return nil }}
	for _, step := range []struct {
		name string
		localengine.Listing
		want string
	}{
		{"compose up", localengine.Listing{OfCompose: ofCompose("a", 1)}, "shop_db.1 aaaaaaaaaaaa"},
		{"the engine tells the name", localengine.Listing{OfCompose: ofCompose("a", 1), HostNames: inherited}, "shop_db.1 first"},
		{"the engine is busy", localengine.Listing{OfCompose: ofCompose("a", 1)}, "shop_db.1 first"},
		{"compose run", localengine.Listing{OfCompose: oneOff}, "shop_db.1 first"},
		{"compose down", localengine.Listing{}, "shop_db.1 first"},
		{"a task runs", localengine.Listing{Running: task}, ""},
		{"the container is still there", localengine.Listing{OfCompose: ofCompose("a", 1)}, ""},
		{"back under Compose", localengine.Listing{OfCompose: ofCompose("b", 2)}, "shop_db.1 bbbbbbbbbbbb"},
	} {
		got := ""
		for _, n := range recorder.Names(t.Context(), &step.Listing) {
			got += n.Replica + " " + n.HostName
		}
		if got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
