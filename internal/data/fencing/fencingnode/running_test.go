package fencingnode

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/localengine"
)

// listingEngine answers requests for the running containers, and records which task each one was about.
type listingEngine struct {
	mu      sync.Mutex
	running []string
	fails   bool
	asked   []string
}

func (e *listingEngine) serve(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	subject := "all"
	if _, rest, isFiltered := strings.Cut(r.FormValue("filters"), localengine.TaskIDLabel+"="); isFiltered {
		subject, _, _ = strings.Cut(rest, `"`)
	}
	e.asked = append(e.asked, subject)
	if e.fails {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	found := []container.Summary{}
	for _, id := range e.running {
		if subject == "all" || subject == id {
			found = append(found, container.Summary{ID: id, Names: []string{"/db.1." + id}, Labels: map[string]string{localengine.TaskIDLabel: id}})
		}
	}
	_ = json.NewEncoder(w).Encode(found)
}

func TestEngineIsAskedOnlyAboutContainersThatMayRun(t *testing.T) {
	t.Parallel()
	var engine listingEngine
	g := New(startFakeEngine(t, engine.serve), func(*api.TaskSpec) bool { return false }, slog.New(slog.DiscardHandler))
	for _, step := range []struct {
		name, ended, running, started string
		fails, lostEvents, listIsOld  bool
		wantAsked                     string
	}{
		{name: "the first request", ended: "t1", wantAsked: "all"},
		{name: "no change", ended: "t1"},
		{name: "a live task starts", ended: "t1", running: "t2", started: "t2"},
		{name: "a task has ended", ended: "t1 t2", running: "t2", wantAsked: "t2"},
		{name: "its container exits", ended: "t1 t2", wantAsked: "t2"},
		{name: "an old container starts", ended: "t1 t2", running: "t1", started: "t1", wantAsked: "t1"},
		{name: "the engine fails", ended: "t2", running: "t2", started: "t2", fails: true, wantAsked: "t2"},
		{name: "the request after a failure", ended: "t1 t2", running: "t2", wantAsked: "all"},
		{name: "the events were interrupted", ended: "t1 t2", running: "t1", lostEvents: true, wantAsked: "all"},
		{name: "an event was dropped", ended: "t1 t2", running: "t2", listIsOld: true, wantAsked: "all"},
	} {
		engine.mu.Lock()
		engine.running, engine.fails, engine.asked = strings.Fields(step.running), step.fails, nil
		engine.mu.Unlock()
		if step.started != "" {
			g.events.record(step.started, events.ActionStart)
		}
		if step.lostEvents {
			g.events.starts = nil
		}
		g.listedAt = time.Now().Add(time.Hour) // however slowly the test runs
		if step.listIsOld {
			g.listedAt = time.Now().Add(-maxListAge)
		}
		var ended []*skep.EndedTask
		for id := range strings.FieldsSeq(step.ended) {
			ended = append(ended, &skep.EndedTask{TaskId: id})
		}

		running, err := g.runningTasks(t.Context(), ended)
		engine.mu.Lock()
		asked := strings.Join(engine.asked, " ")
		engine.mu.Unlock()
		if (err != nil) != step.fails || asked != step.wantAsked {
			t.Fatalf("%s: got error %v after asking about %q, want requests about %q", step.name, err, asked, step.wantAsked)
		}
		for _, task := range ended {
			want := !step.fails && slices.Contains(strings.Fields(step.running), task.TaskId)
			if running[task.TaskId] != want {
				t.Errorf("%s: got running=%t for task %s", step.name, !want, task.TaskId)
			}
		}
	}
}
