package diskspacenode

import (
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"

	"skep/api/skep"
)

func TestPruneThatRemovesNothingSaysWhyEachImageIsKept(t *testing.T) {
	t.Parallel()
	pulled := func(name string, size int64) image.Summary {
		return image.Summary{ID: name, RepoTags: []string{name + ":1"}, RepoDigests: []string{name + "@" + digestOf("d")}, Size: size}
	}
	disk, deleted := stockedEngine(t, stock{
		images: []image.Summary{
			pulled("recent", 1), pulled("manual", 2), pulled("rollback", 4), pulled("stopped", 6), pulled("running", 7), pulled("base", 8),
			{ID: "nameless", ParentID: "base", Size: 3}, {ID: "built", RepoTags: []string{"built:1"}, Size: 5},
		},
		containers: []container.Summary{
			{ImageID: "running", State: container.StateRunning}, {ImageID: "running", State: container.StateExited},
			{ImageID: "stopped", State: container.StateExited},
			{ImageID: "rollback", State: container.StateExited, Names: []string{"/web.1.t1"}},
		},
		used: TaskImages{"recent": time.Now(), "rollback": {}, "nameless": {}, "built": {}},
	})
	r, err := disk.Prune(t.Context(), &skep.NodePruneImages{Needed: []string{"rollback:1", "built:1", "running:1"}})
	if err != nil || len(deleted()) > 0 {
		t.Fatalf("got %v, and deleted %v", err, deleted())
	}
	var got []string
	for _, i := range r.Kept {
		got = append(got, i.Name+" "+i.Reason.String())
		if i.Reason == skep.UnprunedImage_NEEDED && !slices.Equal(i.StoppedContainers, []string{"web.1.t1"}) {
			t.Errorf("got %v, want the container that also holds the image", i)
		}
	}
	want := []string{
		"running:1 RUNNING_CONTAINER", "stopped:1 STOPPED_CONTAINER", "built:1 NEEDED_LOCAL", "rollback:1 NEEDED",
		" UNMANAGED", "manual:1 UNMANAGED", "recent:1 RECENT",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
