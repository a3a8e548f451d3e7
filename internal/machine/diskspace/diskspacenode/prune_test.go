package diskspacenode

import (
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

func digestOf(hex string) string { return "sha256:" + strings.Repeat(hex, 64) }

func TestOnlyOldUnneededImagesOfTasksAreRemovable(t *testing.T) {
	t.Parallel()
	now, id, digest := time.Now(), digestOf("a"), digestOf("d")
	for name, c := range map[string]struct {
		needed  string
		change  func(*stock)
		removed bool
	}{
		"unneeded":             {removed: true},
		"pulled by digest":     {change: func(s *stock) { s.images[0].RepoTags = []string{"<none>:<none>"} }, removed: true},
		"another tag":          {needed: "web:2", removed: true},
		"the tag has moved":    {needed: "web:latest@" + digestOf("e"), removed: true},
		"needed by tag":        {needed: "web:latest"},
		"needed without tag":   {needed: "docker.io/library/web"},
		"needed by digest":     {needed: "web:7@" + digest},
		"needed by ID":         {needed: id},
		"needed by short ID":   {needed: "aaaaaaaaaaaa"},
		"no task used it":      {change: func(s *stock) { clear(s.used) }},
		"younger than a day":   {change: func(s *stock) { s.used[id] = now.Add(-23 * time.Hour) }},
		"has a container":      {change: func(s *stock) { s.containers = []container.Summary{{ImageID: id}} }},
		"base of a build":      {change: func(s *stock) { s.images = append(s.images, image.Summary{ID: "x", ParentID: id}) }},
		"built here":           {change: func(s *stock) { s.images[0].RepoDigests = nil }},
		"also has a local tag": {change: func(s *stock) { s.images[0].RepoTags = []string{"web:latest", "mine:1"} }},
		"has no name": {change: func(s *stock) {
			s.images[0].RepoTags, s.images[0].RepoDigests = []string{"<none>:<none>"}, []string{"<none>@<none>"}
		}},
	} {
		s := stock{
			images: []image.Summary{{ID: id, RepoTags: []string{"web:latest"}, RepoDigests: []string{"web@" + digest}}},
			used:   TaskImages{id: now.Add(-25 * time.Hour)},
		}
		if c.change != nil {
			c.change(&s)
		}
		if got := s.removable(strings.Fields(c.needed), now); (len(got) == 1) != c.removed {
			t.Errorf("%s: got %v, want removed = %t", name, got, c.removed)
		}
	}
}

// stockedEngine returns a Disk on a full file system, and a function that lists the engine's DELETE
// requests. The engine refuses to remove the image "busy", and is too old to name sources if s has none.
func stockedEngine(t *testing.T, s stock) (*Disk, func() []string) {
	t.Helper()
	var mu sync.Mutex
	var deleted []string
	info := system.Info{}
	if s.containerdStore {
		info.DriverStatus = [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}}
	}
	version := "1.52"
	if s.pullSources != nil {
		version = localengine.IdentityVersion
	}
	fake := fakeengine.Start(t, "1.44", version, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		switch path := strings.TrimPrefix(r.URL.Path, "/v"+version); {
		case path == "/info":
			_ = json.NewEncoder(w).Encode(info)
		case path == "/images/json":
			_ = json.NewEncoder(w).Encode(s.images)
		case path == "/containers/json":
			_ = json.NewEncoder(w).Encode(s.containers)
		case r.Method == http.MethodGet && strings.HasPrefix(path, "/images/"):
			var inspect image.InspectResponse
			if i := slices.IndexFunc(s.images, func(i image.Summary) bool { return i.ID == strings.Split(path, "/")[2] }); i >= 0 {
				inspect.RepoTags = s.images[i].RepoTags
			}
			for _, repository := range s.pullSources[strings.Split(path, "/")[2]] {
				inspect.Identity = &image.Identity{Pull: []image.PullIdentity{{Repository: repository}}}
			}
			_ = json.NewEncoder(w).Encode(inspect)
		case r.Method != http.MethodDelete || r.URL.Query().Has("force"):
			t.Errorf("unexpected request %s %s", r.Method, r.URL)
		case strings.Contains(path, "busy"):
			http.Error(w, "in use", http.StatusConflict)
		case strings.Contains(path, "sha256"):
			http.Error(w, "it went with its last tag", http.StatusNotFound)
		default:
			deleted = append(deleted, path)
			_, _ = w.Write([]byte("[]"))
		}
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = engine.Close() })
	edit := func(edit func(TaskImages) bool) error { edit(maps.Clone(s.used)); return syscall.ENOSPC }
	return &Disk{Engine: engine, EditImages: edit, Log: slog.New(slog.DiscardHandler)}, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(deleted)
	}
}

func TestPruneGoesOnAfterARefusalAndOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk, deleted := stockedEngine(t, stock{
		images: []image.Summary{
			{ID: digestOf("a"), RepoTags: []string{"busy:1"}, RepoDigests: []string{"busy@" + digestOf("c")}},
			{ID: digestOf("b"), RepoTags: []string{"web:1", "web:old"}, RepoDigests: []string{"web@" + digestOf("d")}},
		},
		used: TaskImages{digestOf("a"): {}, digestOf("b"): {}},
	})
	r, err := disk.Prune(t.Context(), &skep.NodePruneImages{DryRun: true})
	if err != nil || len(r.Images) != 2 || len(deleted()) > 0 {
		t.Fatalf("a dry run gave %v, %v and deleted %v", r, err, deleted())
	}
	r, err = disk.Prune(t.Context(), &skep.NodePruneImages{})
	if err != nil || len(r.Images) != 2 || !strings.Contains(r.Images[0].Error, "in use") || r.Images[1].Error != "" {
		t.Fatalf("got %v, %v; want an error for the first of two images", r, err)
	}
	if want := []string{"/images/web:1", "/images/web:old"}; !slices.Equal(deleted(), want) {
		t.Errorf("deleted %v, want %v", deleted(), want)
	}
}

func TestContainerdStoreLosesOnlyImagesThatARegistryHas(t *testing.T) {
	t.Parallel()
	id := digestOf("a")
	for name, c := range map[string]struct {
		tags, sources, want string
		tooOld              bool
	}{
		"pulled by tag":             {tags: "web:1", sources: "docker.io/library/web", want: "web:1"},
		"the registry has a port":   {tags: "r.example:5000/web:1", sources: "r.example/web", want: "r.example:5000/web:1"},
		"and a host without a dot":  {tags: "r:5000/web:1", sources: "docker.io/r/web", want: "r:5000/web:1"},
		"its tag has moved on":      {sources: "r.example/web", want: "r.example/web@" + id},
		"built here":                {tags: "web:1"},
		"built here, and replaced":  {},
		"also has a local tag":      {tags: "web:1 mine:1", sources: "docker.io/library/web"},
		"the engine does not tell":  {tags: "web:1", tooOld: true},
		"but was asked by digest":   {tags: "web@" + id, tooOld: true, want: "web@" + id},
		"and for a shipped image":   {tags: "127.0.0.1:377/shop/web@" + id, tooOld: true, want: "127.0.0.1:377/shop/web@" + id},
		"tagged for another source": {tags: "other.example/web:1", sources: "r.example/web"},
	} {
		i := image.Summary{ID: id, RepoTags: strings.Fields(c.tags)}
		for _, tag := range i.RepoTags { // this store lists a digest for every tag
			repository, _, _ := strings.Cut(strings.TrimSuffix(tag, ":1"), "@")
			i.RepoDigests = append(i.RepoDigests, repository+"@"+id)
		}
		s := stock{containerdStore: true, images: []image.Summary{i}, used: TaskImages{id: {}}}
		if !c.tooOld {
			s.pullSources = map[string][]string{id: strings.Fields(c.sources)}
		}
		disk, _ := stockedEngine(t, s)
		r, err := disk.Prune(t.Context(), &skep.NodePruneImages{DryRun: true})
		got := ""
		for _, pruned := range r.GetImages() {
			got += pruned.Name
		}
		if err != nil || got != c.want || len(r.Warnings) > 0 {
			t.Errorf("%s: got %v, %v; want %q", name, r, err, c.want)
		}
	}
}

func TestRecordFollowsTheEngine(t *testing.T) {
	t.Parallel()
	task := func(id, name, reference string) container.Summary {
		labels := map[string]string{localengine.TaskIDLabel: "t1"}
		return container.Summary{ImageID: id, Image: reference, Names: []string{name}, Labels: labels, Created: 100}
	}
	for containerdStore, want := range map[bool][]string{false: {"known", "pinned", "tagged"}, true: {"known", "tagged"}} {
		disk, _ := stockedEngine(t, stock{
			containerdStore: containerdStore,
			pullSources:     map[string][]string{"tagged": {"docker.io/library/web"}, "manual": {"docker.io/library/web"}},
			images:          []image.Summary{{ID: "known"}, {ID: "pinned"}, {ID: "tagged"}, {ID: "manual"}},
			containers: []container.Summary{
				task("known", "/web.1.t1", "web@"+digestOf("c")), task("pinned", "/web.1.t1", "web@"+digestOf("d")),
				task("tagged", "/web.1.t1", "web:1"), task("manual", "/shell", "web@"+digestOf("e")),
			},
			used: TaskImages{"known": time.Unix(1, 0), "gone": time.Unix(1, 0)},
		})
		s, err := disk.takeStock(t.Context())
		if got := slices.Sorted(maps.Keys(s.used)); err != nil || !slices.Equal(got, want) || s.used["known"].Unix() != 1 {
			t.Errorf("containerd store %t: got %v, %v; want %v with their first use", containerdStore, s.used, err, want)
		}
	}
}

func TestPruneDoesNotReportAnImageByItsKeeperTag(t *testing.T) {
	t.Parallel()
	i := image.Summary{ID: digestOf("a"), RepoTags: []string{"db:skep-aaaaaaaaaaaa"}, RepoDigests: []string{"db@" + digestOf("d")}}
	if got := (stock{}).nameOf(i); got != i.RepoDigests[0] {
		t.Errorf("got %s", got)
	}
}
