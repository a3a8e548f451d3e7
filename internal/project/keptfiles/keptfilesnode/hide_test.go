package keptfilesnode

import (
	"encoding/json"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

// renamingEngine fails the first rename of each container. The ID of a container is that of its task.
type renamingEngine struct {
	mu     sync.Mutex
	names  map[string]string
	failed map[string]bool
}

func (e *renamingEngine) serve(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	id := path.Base(strings.TrimSuffix(r.URL.Path, "/rename"))
	switch {
	case r.Method == http.MethodDelete:
		delete(e.names, id)
	case r.Method == http.MethodPost && !e.failed[id]:
		e.failed[id] = true
		w.WriteHeader(http.StatusInternalServerError)
	case r.Method == http.MethodPost:
		e.names[id] = r.FormValue("name")
	case !strings.HasSuffix(r.URL.Path, "/containers/json"):
		runs := strings.HasSuffix(r.URL.Path, "/running/json")
		_ = json.NewEncoder(w).Encode(container.InspectResponse{State: &container.State{Running: runs}})
	default:
		_ = json.NewEncoder(w).Encode(e.list())
	}
}

func (e *renamingEngine) list() (list []container.Summary) {
	for id, name := range e.names {
		c := container.Summary{ID: id, Names: []string{"/" + name}, State: container.StateExited, Labels: map[string]string{localengine.TaskIDLabel: id}}
		if id == "running" || id == "b" { // b has just exited
			c.State = container.StateRunning
		}
		list = append(list, c)
	}
	return list
}

func TestHideAndReveal(t *testing.T) {
	t.Parallel()
	e := &renamingEngine{failed: map[string]bool{}, names: map[string]string{"a": "web.1.a", "b": "web.1.b", "running": "web.1.running", "other": "plain"}}
	local, err := localengine.New(fakeengine.Start(t, "1.24", "1.44", e.serve).Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = local.Close() }()
	expect := func(err error, want string) {
		t.Helper()
		e.mu.Lock()
		defer e.mu.Unlock()
		if got := strings.Join(slices.Sorted(maps.Values(e.names)), " "); err != nil || got != want {
			t.Fatalf("got %q and %v, want %q", got, err, want)
		}
	}
	for range 2 {
		expect(HideContainers(t.Context(), local.Docker(t.Context())), "plain skep.hidden.web.1.a skep.hidden.web.1.b web.1.running")
	}
	r := NewRevealer(local.Docker)
	expect(r.Reveal(t.Context(), &skep.NodeRevealContainers{TaskIds: []string{"a"}}), "plain web.1.a web.1.running")
	expect(r.Reveal(t.Context(), &skep.NodeRevealContainers{}), "plain web.1.running")
}
