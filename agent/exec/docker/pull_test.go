package docker_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/agent/exec"
	"skep/agent/exec/docker"
	"skep/agent/exec/exectest"
	"skep/api"
)

// registry fakes the image endpoints of Engine API 1.40. Each pull assigns a new image ID.
// Containers are created but never run.
type registry struct {
	mu       sync.Mutex
	pulled   int
	images   map[string]string // name → ID
	needed   map[string]bool   // images in use by a container
	auth     string
	requests []string
}

func (r *registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.Header().Set("Api-Version", "1.40")
	w.Header().Set("Content-Type", "application/json")
	if request.URL.Path == "/_ping" {
		return
	}
	path, ok := strings.CutPrefix(request.URL.Path, "/v1.40/")
	refuse := func(status int) {
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, `{"message": "%s %s"}`, request.Method, path)
	}
	name, _ := strings.CutSuffix(strings.TrimPrefix(path, "images/"), "/json")
	r.requests = append(r.requests, request.Method+" "+path)
	switch {
	case !ok:
		refuse(http.StatusBadRequest)
	case path == "images/create":
		r.pulled++
		r.auth = request.Header.Get("X-Registry-Auth")
		r.images[request.URL.Query().Get("fromImage")] = fmt.Sprintf("sha256:%d", r.pulled)
		_, _ = fmt.Fprint(w, `{"status": "Downloading", "id": "layer", "progressDetail": {"current": 1, "total": 2}}`)
	case path == "containers/create":
		w.WriteHeader(http.StatusCreated)
		_, _ = fmt.Fprint(w, `{"Id": "c1"}`)
	case request.Method == http.MethodDelete && r.needed[name]:
		refuse(http.StatusConflict)
	case request.Method == http.MethodDelete:
		_, _ = fmt.Fprint(w, `[]`)
	case r.images["docker.io/library/"+name] != "":
		_, _ = fmt.Fprintf(w, `{"Id": %q}`, r.images["docker.io/library/"+name])
	default:
		refuse(http.StatusNotFound)
	}
}

// prepare prepares a task of an image on the engine.
func (r *registry) prepare(t *testing.T, config docker.Config, spec *api.ContainerSpec) error {
	t.Helper()
	server := httptest.NewServer(r)
	defer server.Close()
	config.Host, config.Node, config.FilesDir = "tcp://"+server.Listener.Addr().String(), "n1", filepath.Join(t.TempDir(), "files")
	e, err := docker.New(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }()
	c, err := e.Controller(&api.Task{Id: newID("task"), Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: spec}}}, exectest.Dependencies{})
	if err != nil {
		t.Fatal(err)
	}
	return c.Prepare(t.Context())
}

func TestPullSendsCredentials(t *testing.T) {
	t.Parallel()
	r := &registry{images: map[string]string{}}
	if err := r.prepare(t, docker.Config{}, &api.ContainerSpec{Image: "web", PullOptions: &api.ContainerSpec_PullOptions{RegistryAuth: "e30="}}); err != nil {
		t.Fatalf("prepare: %v", err)
	}
	if r.auth != "e30=" || r.pulled != 1 {
		t.Errorf("pulled %d times with credentials %q, want once with those of the spec", r.pulled, r.auth)
	}
}

func TestUnusedImagesArePruned(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "images")
	r := &registry{images: map[string]string{"docker.io/library/own": "sha256:own"}, needed: map[string]bool{"sha256:2": true}}
	for _, image := range []string{"old", "needed", "young"} {
		if err := r.prepare(t, docker.Config{ImagesDir: dir}, &api.ContainerSpec{Image: image}); err != nil {
			t.Fatalf("prepare: %v", err)
		}
	}
	yesterday := time.Now().Add(-25 * time.Hour)
	for _, id := range []string{"1", "2"} {
		if err := os.Chtimes(filepath.Join(dir, id), yesterday, yesterday); err != nil {
			t.Fatal(err)
		}
	}
	r.requests = nil
	for range 2 {
		if err := r.prepare(t, docker.Config{ImagesDir: dir}, &api.ContainerSpec{Image: "next"}); err != nil {
			t.Fatalf("prepare: %v", err)
		}
	}
	var removed []string
	for _, request := range r.requests {
		if id, ok := strings.CutPrefix(request, http.MethodDelete+" images/"); ok {
			removed = append(removed, id)
		}
	}
	if got := strings.Join(removed, " "); got != "sha256:1 sha256:2" {
		t.Errorf("asked to remove %q, want the old ones, once", got)
	}
	if _, err := os.Stat(filepath.Join(dir, "2")); err != nil {
		t.Errorf("image in use: got %v, want it still tracked", err)
	}
}

func TestUnreachableEngineIsTemporary(t *testing.T) {
	t.Parallel()
	e, err := docker.New(docker.Config{Host: "unix://" + filepath.Join(t.TempDir(), "none"), Node: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := e.Controller(&api.Task{Id: "t1", Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}}}, exectest.Dependencies{})
	if err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{"prepare": c.Prepare(t.Context()), "wait": c.Wait(t.Context()), "remove": c.Remove(t.Context())} {
		if !exec.IsTemporary(err) || !strings.Contains(err.Error(), "is unreachable") {
			t.Errorf("%s: got %v, want an error for now", name, err)
		}
	}
}

func TestImageIDsAreNotPulled(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("ab12", 16)
	for image, want := range map[string]int{"sha256:" + id: 0, "sha256:" + id[:12]: 0, id: 0, "web@sha256:" + id: 1, "cafe": 1} {
		r := &registry{images: map[string]string{}}
		if err := r.prepare(t, docker.Config{}, &api.ContainerSpec{Image: image}); err != nil || r.pulled != want {
			t.Errorf("%s: %d pulls, error %v; want %d pulls", image, r.pulled, err, want)
		}
	}
}
