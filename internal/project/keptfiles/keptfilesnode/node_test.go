package keptfilesnode

import (
	"encoding/json"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/storage"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
	"skep/internal/testing/testhost"
)

// engine has the containers of the tasks old, idle and new, with the same IDs. Only old has run, and written a key.
type engine struct {
	t          *testing.T
	node       *Node
	containers map[string]*container.InspectResponse
}

func newEngine(t *testing.T) *engine {
	if layer(t.TempDir()).mark() != nil {
		testhost.Lacks(t, "root, and a temporary directory with extended attributes")
	}
	e := &engine{t: t, containers: map[string]*container.InspectResponse{}}
	for _, id := range []string{"old", "idle", "new"} {
		e.containers[id] = &container.InspectResponse{
			ID: id, Name: "/web.1." + id, Image: "sha256:1", Driver: "overlay2", HostConfig: &container.HostConfig{},
			State:       &container.State{Status: container.StateCreated},
			GraphDriver: &storage.DriverData{Data: map[string]string{"UpperDir": t.TempDir()}},
		}
	}
	e.containers["old"].State.Status = container.StateExited
	if err := os.WriteFile(filepath.Join(string(e.layer("old")), "key"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	local, err := localengine.New(fakeengine.Start(t, "1.24", "1.44", e.serve).Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	e.node = New(local)
	return e
}

func (e *engine) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodDelete {
		delete(e.containers, path.Base(r.URL.Path))
		return
	}
	if !strings.HasSuffix(r.URL.Path, "/containers/json") {
		_ = json.NewEncoder(w).Encode(e.containers[path.Base(path.Dir(r.URL.Path))])
		return
	}
	var list []container.Summary
	for id, c := range e.containers {
		list = append(list, container.Summary{ID: id, Names: []string{c.Name}, Labels: map[string]string{localengine.TaskIDLabel: id}})
	}
	_ = json.NewEncoder(w).Encode(list)
}

func (e *engine) layer(id string) layer { return layer(e.containers[id].GraphDriver.Data["UpperDir"]) }

func (e *engine) handOver(heir string, sources ...string) outcome {
	request := &skep.NodeHandOverFiles{HandOvers: []*skep.FileHandOver{{TaskId: heir, SourceTaskIds: sources}}}
	return e.node.HandOver(e.t.Context(), request).GetResults()[0].GetOutcome()
}

func (e *engine) hasKey(id string) bool {
	_, err := os.Stat(filepath.Join(string(e.layer(id)), "key"))
	return err == nil
}

func TestHandOver(t *testing.T) {
	t.Parallel()
	const received = skep.FileHandOverResult_RECEIVED
	for name, c := range map[string]struct {
		before func(*engine)
		want   outcome
	}{
		"the first attempt":                    {func(*engine) {}, received},
		"a crash after the mark":               {func(e *engine) { _ = e.layer("old").mark() }, received},
		"a crash after the exchange":           {func(e *engine) { e.handOver("new", "old") }, received},
		"a task that got them and never began": {func(e *engine) { e.handOver("idle", "old") }, received},
		"a pruned task without files":          {func(e *engine) { delete(e.containers, "idle") }, received},
		"a pruned source":                      {func(e *engine) { delete(e.containers, "old") }, skep.FileHandOverResult_GONE},
		"a running source":                     {func(e *engine) { e.containers["old"].State.Running = true }, skep.FileHandOverResult_FAILED},
		"a moved tag":                          {func(e *engine) { e.containers["new"].Image = "sha256:2" }, skep.FileHandOverResult_NOT_NEEDED},
		"another storage driver":               {func(e *engine) { e.containers["new"].Driver = "btrfs" }, skep.FileHandOverResult_UNSUPPORTED},
		"a request after the start": {
			func(e *engine) { e.containers["new"].State.Status = container.StateRunning }, skep.FileHandOverResult_NOT_NEEDED,
		},
	} {
		e := newEngine(t)
		c.before(e)
		if got := e.handOver("new", "idle", "old"); got != c.want || e.hasKey("new") != (c.want == received) {
			t.Errorf("%s: got %v, want %v; it has the key: %v", name, got, c.want, e.hasKey("new"))
		}
	}
}

func TestDeadHeirIsRemoved(t *testing.T) {
	t.Parallel()
	e := newEngine(t)
	e.containers["new"].State = &container.State{Status: container.StateDead, Dead: true}
	if got := e.handOver("new", "old"); got != skep.FileHandOverResult_NOT_NEEDED || e.containers["new"] != nil || !e.hasKey("old") {
		t.Errorf("got %v, and the container %v; the source has its key: %v", got, e.containers["new"], e.hasKey("old"))
	}
}
