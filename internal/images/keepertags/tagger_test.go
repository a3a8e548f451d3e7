package keepertags

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/image"

	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

func TestWantedKeeperTags(t *testing.T) {
	t.Parallel()
	const keeper = "db:skep-aaaaaaaaaaaa"
	id := digestOf("a")
	for name, c := range map[string]struct {
		tags, digests, pinned, sources string
		classic, containerd            string
	}{
		"pulled by digest":         {digests: "db@" + id, pinned: "db:1@" + id, classic: keeper, containerd: keeper},
		"listed by an old API":     {tags: "<none>:<none>", digests: "db@" + id, pinned: "db:1@" + id, classic: keeper, containerd: keeper},
		"pulled by tag":            {tags: "db:1", digests: "db@" + id, pinned: "db:1@" + id, containerd: keeper},
		"its tag has moved":        {pinned: "db:1@" + id, containerd: keeper},
		"it has its keeper tag":    {tags: keeper, digests: "db@" + id, pinned: "db:1@" + id, classic: keeper, containerd: keeper},
		"the user has tagged it":   {tags: keeper + " db:1", digests: "db@" + id, pinned: "db:1@" + id, containerd: keeper},
		"named in several ways":    {digests: "db@" + id, pinned: "db:1@" + id + " docker.io/library/db@" + id, classic: keeper, containerd: keeper},
		"not needed":               {tags: keeper, digests: "db@" + id, pinned: "db:1@" + digestOf("b")},
		"from another repository":  {digests: "private@" + id, pinned: "db:1@" + id},
		"copied to another name":   {tags: "copy:1 " + keeper, digests: "copy@" + id, pinned: "db:1@" + id, containerd: keeper},
		"only the copy is left":    {tags: "copy:1", digests: "copy@" + id, pinned: "db:1@" + id, sources: "docker.io/library/db", containerd: keeper},
		"a name that is not valid": {digests: "db@" + id, pinned: "db:1 DB@" + id + " db@sha256:a"},
	} {
		i := image.Summary{ID: id, RepoTags: strings.Fields(c.tags), RepoDigests: strings.Fields(c.digests)}
		for containerdStore, want := range map[bool]string{false: c.classic, true: c.containerd} {
			if got := wantedKeeperTags(i, parseDigests(strings.Fields(c.pinned)), containerdStore, strings.Fields(c.sources)); strings.Join(got, " ") != want {
				t.Errorf("%s, containerd store %t: got %q, want %q", name, containerdStore, got, want)
			}
		}
	}
}

func TestFailedReleaseOfAKeeperTagDeletesNothing(t *testing.T) {
	t.Parallel()
	fake := fakeengine.Start(t, "1.44", "1.52", func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodPost:
			fmt.Fprint(w, `{"errorDetail":{"message":"no space left on device"}}`)
		case http.MethodGet:
			fmt.Fprintf(w, `{"Id":%q}`, digestOf("a"))
		default:
			t.Errorf("unexpected request %s %s", r.Method, r.URL)
		}
	})
	engine, err := localengine.New(fake.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	if err := releaseTag(t.Context(), engine.Docker(t.Context()), "db:skep-aaaaaaaaaaaa"); err == nil {
		t.Error("got no error")
	}
}

func digestOf(hex string) string { return "sha256:" + strings.Repeat(hex, 64) }
