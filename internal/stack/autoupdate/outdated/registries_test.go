package outdated

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func listen(t *testing.T, handler http.HandlerFunc) (host string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func (f fixture) onlyUpdate() *skep.ImageUpdate {
	f.t.Helper()
	r, err := f.ListImageUpdates(f.t.Context(), &skep.ListImageUpdatesRequest{})
	if err != nil || len(r.Services) != 1 {
		f.t.Fatalf("got %v, %v", r, err)
	}
	return r.Services[0]
}

func TestEveryRequestOutlastsAShortRateLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var asked sync.Map
	host := listen(t, func(w http.ResponseWriter, r *http.Request) {
		if _, again := asked.LoadOrStore(r.URL.Path, true); !again {
			w.Header().Set("Retry-After", "1.2ms")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		serve(t, w, r)
	})
	f.deploy("shop", "web", host+"/app:1.0@"+digestOf("new"))
	if got := f.onlyUpdate(); got.Error != "" || !slices.Equal(got.NewerTags, []string{"1.1"}) {
		t.Errorf("got %v", got)
	}
}

func TestRedirectToARegistryWithTokens(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	target := listen(t, func(w http.ResponseWriter, r *http.Request) {
		switch _, _, hasLogin := r.BasicAuth(); {
		case hasLogin:
			t.Errorf("%s got the login of another host", r.URL)
		case r.URL.Path == "/token":
			fmt.Fprint(w, `{"token": "anonymous"}`)
		case r.Header.Get("Authorization") != "Bearer anonymous":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			serve(t, w, r)
		}
	})
	domain := listen(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+target+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	})
	stored, err := f.Logins.Login(t.Context(), &skep.RegistryLoginRequest{Scope: domain, Username: "u", Password: "secret"})
	if err != nil || !strings.Contains(stored.Unchecked, "redirects to "+target) {
		t.Fatalf("no host has seen the login, and its check gives %v, %v", stored, err)
	}
	f.deploy("shop", "web", domain+"/paged:1.2498@"+digestOf("new"))
	if got := f.onlyUpdate(); got.Error != "" || !slices.Equal(got.NewerTags, []string{"1.2499"}) {
		t.Errorf("got %v", got)
	}
}

// indexOf returns an index with images such as "amd64=a arm/v7=b".
func indexOf(images string) string {
	var index ocispec.Index
	for image := range strings.FieldsSeq(images) {
		platform, build, _ := strings.Cut(image, "=")
		architecture, variant, _ := strings.Cut(platform, "/")
		index.Manifests = append(index.Manifests, ocispec.Descriptor{
			Digest: digest.FromString(build), Platform: &ocispec.Platform{OS: "linux", Architecture: architecture, Variant: variant},
		})
	}
	data, _ := json.Marshal(index)
	return string(data)
}

func TestOnlyAnotherPlatformWasRebuilt(t *testing.T) {
	t.Parallel()
	const before = "amd64=a arm64=b arm/v6=c arm/v7=d"
	for name, c := range map[string]struct {
		after, nodes, constraint string
		removed, digestInFiles   bool
		isUpdate                 bool
	}{
		"another platform":          {after: "amd64=a arm64=B", nodes: "x86_64"},
		"its own platform":          {after: "amd64=A arm64=b", nodes: "x86_64", isUpdate: true},
		"the platform of one node":  {after: "amd64=a arm64=B", nodes: "x86_64 aarch64", isUpdate: true},
		"a node that is ruled out":  {after: "amd64=a arm64=B", nodes: "x86_64 aarch64", constraint: "node.id==x86_64"},
		"no node meets them":        {after: "amd64=a arm64=B", nodes: "x86_64", constraint: "node.id==other", isUpdate: true},
		"the same variants":         {after: "amd64=A arm/v6=c arm/v7=d", nodes: "armv7l"},
		"one variant":               {after: "amd64=a arm/v6=C arm/v7=d", nodes: "armv7l", isUpdate: true},
		"a platform in neither":     {after: "amd64=a arm64=B", nodes: "x86_64 riscv64", isUpdate: true},
		"the index is gone":         {after: "amd64=a arm64=B", nodes: "x86_64", removed: true, isUpdate: true},
		"the files have the digest": {after: "amd64=a arm64=B", nodes: "x86_64", digestInFiles: true, isUpdate: true},
	} {
		f := newFixture(t)
		deployed, latest := digestOf(indexOf(before)), digestOf(indexOf(c.after))
		indexes := map[string]string{"latest": indexOf(c.after), latest: indexOf(c.after), deployed: indexOf(before)}
		if c.removed {
			delete(indexes, deployed)
		}
		var pulls atomic.Int32
		image := listen(t, func(w http.ResponseWriter, r *http.Request) {
			index, exists := indexes[path.Base(r.URL.Path)]
			if !exists {
				http.NotFound(w, r)
				return
			}
			if r.Method == http.MethodGet {
				pulls.Add(1)
			}
			w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
			w.Header().Set("Docker-Content-Digest", digestOf(index))
			fmt.Fprint(w, index)
		}) + "/app:latest@" + deployed
		f.deploy("shop", "db", image)
		err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			for architecture := range strings.FieldsSeq(c.nodes) {
				description := &api.NodeDescription{Platform: &api.Platform{Os: "linux", Architecture: architecture}}
				if err := tx.Create(&api.Node{Id: architecture, Spec: &api.NodeSpec{}, Description: description}); err != nil {
					return err
				}
			}
			svc, _ := tx.Services.Get("shop_db")
			svc = proto.CloneOf(svc)
			svc.Spec.Task.Placement = &api.Placement{Constraints: strings.Fields(c.constraint)}
			if c.digestInFiles {
				svc.Spec.Annotations.Labels[state.StackImageLabel] = image
			}
			return tx.Update(svc)
		})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got := f.onlyUpdate(); got.Error != "" || (got.NewDigest != "") != c.isUpdate {
				t.Errorf("%s: got %v", name, got)
			}
		}
		resolved, err := f.Logins.ResolveImage(t.Context(), &skep.ResolveImageRequest{
			Image: strings.TrimSuffix(image, deployed) + latest, KnownDigest: latest, CompareWith: deployed,
		})
		want := strings.HasPrefix(c.after, "amd64=a") && !c.removed
		if err != nil || slices.Contains(resolved.UnchangedPlatforms, "linux/amd64") != want {
			t.Errorf("%s: a deploy gets %v, %v", name, resolved, err)
		}
		if pulls.Load() > 2 {
			t.Errorf("%s: two indexes cost %d pulls", name, pulls.Load())
		}
	}
}

func TestRebuildOfAnotherPlatformStaysRejected(t *testing.T) {
	t.Parallel()
	deployed, failed := indexOf("amd64=a arm64=a"), indexOf("amd64=bad arm64=b")
	for platforms, want := range map[string]bool{"amd64=bad arm64=b": true, "amd64=bad arm64=c": true, "amd64=fixed arm64=b": false} {
		f, latest := newFixture(t), indexOf(platforms)
		indexes := map[string]string{"latest": latest, digestOf(latest): latest, digestOf(failed): failed, digestOf(deployed): deployed}
		host := listen(t, func(w http.ResponseWriter, r *http.Request) {
			index := indexes[path.Base(r.URL.Path)]
			w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
			w.Header().Set("Docker-Content-Digest", digestOf(index))
			fmt.Fprint(w, index)
		})
		f.deploy("shop", "db", host+"/app:latest@"+digestOf(deployed))
		err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			description := &api.NodeDescription{Platform: &api.Platform{Os: "linux", Architecture: "x86_64"}}
			if err := tx.Create(&api.Node{Id: "a", Spec: &api.NodeSpec{}, Description: description}); err != nil {
				return err
			}
			return collection.AutoUpdates().Put(tx, &skep.AutoUpdates{Stack: "shop", Rejected: []*skep.RejectedImage{{Digest: digestOf(failed)}}})
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := f.onlyUpdate(); got.NewDigest == "" || (got.Rejected != nil) != want {
			t.Errorf("%s: got %v", platforms, got)
		}
	}
}

func TestVersionLabel(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for label, want := range map[string]string{"v1.25.4-ls120": "v1.25.4-ls120", "": "", "1\nNext: run this": ""} {
		config := fmt.Sprintf(`{"config": {"Labels": {%q: %q}}}`, ocispec.AnnotationVersion, label)
		manifest := fmt.Sprintf(`{"config": {"digest": %q, "size": %d}}`, digestOf(config), len(config))
		documents := map[string]string{digestOf(config): config, digestOf(manifest): manifest}
		host := listen(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			fmt.Fprint(w, documents[path.Base(r.URL.Path)])
		})
		if got := f.Logins.ImageVersion(t.Context(), &api.Service{}, host+"/app:1@"+digestOf(manifest)); got != want {
			t.Errorf("the label %q gives %q", label, got)
		}
	}
}
