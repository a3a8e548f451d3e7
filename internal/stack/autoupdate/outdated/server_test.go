package outdated

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/images/logins"
	"skep/internal/images/registry"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func digestOf(build string) string { return digest.FromString(build).String() }

// serve is a registry whose repositories behave as their names say. Each tag names the build "new", and "old" is there too.
func serve(t *testing.T, w http.ResponseWriter, r *http.Request) {
	repository, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v2/"), "/")
	name := path.Base(r.URL.Path)
	_, password, _ := r.BasicAuth()
	switch {
	case r.URL.Path == "/v2/":
	case repository == "private" && password != "secret":
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	case repository == "limited", repository == "unlisted" && name == "list":
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	case repository == "removed", name == "removed", name == digestOf("removed"):
		http.NotFound(w, r)
	case name == "list":
		serveTags(w, r, repository)
	case r.Method != http.MethodHead:
		t.Errorf("Docker Hub would count %s %s as a pull", r.Method, r.URL)
	default:
		if !strings.HasPrefix(name, "sha256:") {
			name = digestOf("new")
		}
		w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		w.Header().Set("Content-Length", "2")
		w.Header().Set("Docker-Content-Digest", name)
	}
}

// serveTags lists the tags 1.0, 1.1 and so on in pages, and then 2.0.
func serveTags(w http.ResponseWriter, r *http.Request, repository string) {
	count := map[string]int{
		"paged": 2500, "unlinked": 2500, "unbracketed": 2500, "mislinked": 2500,
		"full": registry.MaxTags - 1, "huge": 60_000, "restarting": 60_000,
	}[repository]
	var tags []string
	for i := range max(count, 2) {
		tags = append(tags, "1."+strconv.Itoa(i))
	}
	tags = append(tags, "2.0")
	if last := r.URL.Query().Get("last"); repository != "restarting" || r.URL.Query().Has("linked") {
		tags = tags[slices.Index(tags, last)+1:]
	}
	if n, _ := strconv.Atoi(r.URL.Query().Get("n")); n > 0 && n < len(tags) {
		tags = tags[:n]
		next := fmt.Sprintf("%s?n=%d&last=%s&linked", r.URL.Path, n, tags[n-1])
		switch repository {
		case "unlinked":
		case "mislinked":
			w.Header().Set("Link", `</v2/removed/tags/list>; rel="next"`)
		case "unbracketed":
			w.Header().Set("Link", next+`; rel="next"`)
		default:
			w.Header().Set("Link", "<"+next+`>; rel="next"`)
		}
	}
	_ = json.NewEncoder(w).Encode(map[string][]string{"tags": tags})
}

type fixture struct {
	*Server
	t    *testing.T
	host string
}

func newFixture(t *testing.T) fixture {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(t, w, r) }))
	t.Cleanup(server.Close)
	s := store.NewLocal(store.Config{Now: time.Now, Freeze: true})
	f := fixture{&Server{Store: s, Logins: logins.New(logins.Config{Store: s, Now: time.Now})}, t, server.Listener.Addr().String()}
	login := &skep.RegistryLoginRequest{Scope: f.host + "/private", Username: "u", Password: "secret"}
	if _, err := f.Logins.Login(t.Context(), login); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f fixture) deploy(stack, key, image string) {
	f.t.Helper()
	svc := &api.Service{Id: stack + "_" + key, Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: stack + "_" + key, Labels: map[string]string{model.StackLabel: stack}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
	}}
	if err := f.Store.Update(f.t.Context(), func(tx *store.Tx) error { return tx.Create(svc) }); err != nil {
		f.t.Fatal(err)
	}
}

func TestEachServiceGetsItsOwnResult(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	current, old, removed := "@"+digestOf("new"), "@"+digestOf("old"), "@"+digestOf("removed")
	cases := []struct {
		image string
		want  *skep.ImageUpdate
	}{
		{"app:latest" + current, &skep.ImageUpdate{}},
		{"app:latest" + old, &skep.ImageUpdate{NewDigest: digestOf("new")}},
		{"app:latest" + removed, &skep.ImageUpdate{NewDigest: digestOf("new"), Gone: true}},
		{"app:removed" + old, &skep.ImageUpdate{TagRemoved: true}},
		{"app" + old, &skep.ImageUpdate{}},
		{"app" + removed, &skep.ImageUpdate{Gone: true}},
		{"app:1.0", &skep.ImageUpdate{DigestUnknown: true, NewerTags: []string{"1.1"}, NewMajorTag: "2.0"}},
		{"removed:1.0" + old, &skep.ImageUpdate{Gone: true}},
		{"removed", &skep.ImageUpdate{Gone: true}},
		{"private:1.1" + current, &skep.ImageUpdate{NewMajorTag: "2.0"}},
		{"limited:1.0" + old, &skep.ImageUpdate{Error: "429"}},
		{"unlisted:1.0" + old, &skep.ImageUpdate{NewDigest: digestOf("new"), Error: "list the tags"}},
		{"paged:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.2499"}, NewMajorTag: "2.0"}},
		{"unlinked:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.2499"}, NewMajorTag: "2.0"}},
		{"unbracketed:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.2499"}, NewMajorTag: "2.0"}},
		{"mislinked:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.2499"}, NewMajorTag: "2.0"}},
		{"full:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.49998"}, NewMajorTag: "2.0"}},
		{"huge:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.59999"}, NewMajorTag: "2.0"}},
		{"huge:1.59998" + current, &skep.ImageUpdate{NewerTags: []string{"1.59999"}, NewMajorTag: "2.0", TagsCut: true}},
		{"restarting:1.0" + current, &skep.ImageUpdate{NewerTags: []string{"1.1", "1.49999"}, TagsCut: true}},
		{"app:1.1.0" + current, &skep.ImageUpdate{OtherFormTag: "2.0"}},
	}
	for i, c := range cases {
		f.deploy("shop", fmt.Sprintf("%02d", i), f.host+"/"+c.image)
	}
	f.deploy("shop", "shipped", state.ImageHost+"/shop/web"+old)
	f.deploy("shop", "id", digestOf("old"))
	before := f.Store.Read()
	r, err := f.ListImageUpdates(t.Context(), &skep.ListImageUpdatesRequest{})
	if err != nil || len(r.Services) != len(cases) {
		t.Fatalf("got %v, %v", r, err)
	}
	for i, c := range cases {
		got := r.Services[i]
		if c.want.Error != "" && strings.Contains(got.Error, c.want.Error) {
			c.want.Error = got.Error
		}
		c.want.Service, c.want.Stack, c.want.Image = fmt.Sprintf("shop_%02d", i), "shop", f.host+"/"+c.image
		if !proto.Equal(got, c.want) {
			t.Errorf("got %v, want %v", got, c.want)
		}
	}
	if f.Store.Read() != before {
		t.Error("the store has changed")
	}
}

func TestDeployUserGetsOnlyItsStacksAndLogins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.deploy("shop", "web", f.host+"/private:latest@"+digestOf("old"))
	f.deploy("blog", "web", f.host+"/app:latest@"+digestOf("old"))
	list := func(registries []string, stacks ...string) ([]*skep.ImageUpdate, error) {
		granted := &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}, Grants: &skep.Grants{Registries: registries}}
		r, err := f.ListImageUpdates(rights.With(t.Context(), &rights.Caller{Rights: granted}), &skep.ListImageUpdatesRequest{Stacks: stacks})
		return r.GetServices(), err
	}
	if got, err := list([]string{f.host}); err != nil || len(got) != 1 || got[0].Service != "shop_web" || got[0].NewDigest == "" {
		t.Errorf("with the grant: got %v, %v", got, err)
	}
	if got, err := list(nil, "shop"); err != nil || len(got) != 1 || !strings.Contains(got[0].Error, "--allow-registry") {
		t.Errorf("without the grant: got %v, %v", got, err)
	}
	for _, stack := range []string{"blog", "none", ""} {
		if got, err := list(nil, "shop", stack); model.KindOf(err) != model.NotFound {
			t.Errorf("stack %q: got %v, %v", stack, got, err)
		}
	}
}

func TestHangingRegistryHidesNoOtherResult(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	hangs := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-ctx.Done() }))
	defer hangs.Close()
	// The other registry is asked for its tags only once it has answered for the image.
	answers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "list" {
			expire()
		}
		serve(t, w, r)
	}))
	defer answers.Close()
	for i := range 2 * repositoriesPerRegistry {
		f.deploy("a", strconv.Itoa(i), fmt.Sprintf("%s/app%d:1.0@%s", hangs.Listener.Addr(), i, digestOf("old")))
	}
	f.deploy("b", "web", answers.Listener.Addr().String()+"/app:1.0@"+digestOf("old"))
	r, _ := f.ListImageUpdates(ctx, &skep.ListImageUpdatesRequest{})
	for _, got := range r.Services {
		if got.Stack == "a" && got.Error == "" || got.Stack == "b" && got.NewDigest != digestOf("new") {
			t.Errorf("got %v", got)
		}
	}
}
