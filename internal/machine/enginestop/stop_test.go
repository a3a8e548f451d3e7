package enginestop

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent"
	"skep/api"
)

// fakeEngine has a container for each task, and one that is no task. It ends none before all have been asked to.
type fakeEngine struct {
	info       system.Info
	containers []container.Summary
	asked      sync.WaitGroup
	db         *agent.Bolt

	mu       sync.Mutex
	requests []string
}

func (e *fakeEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, path, _ := strings.Cut(r.URL.RequestURI(), "/v1.44/")
	var answer any = struct{}{}
	switch {
	case path == "info":
		answer = e.info
	case path == "containers/json":
		answer = e.containers
	case strings.HasPrefix(path, "containers/json?all=1"): // package keptfilesnode has its own tests
		answer = []container.Summary{}
	default:
		e.mu.Lock()
		e.requests = append(e.requests, strings.TrimPrefix(path, "containers/"))
		e.mu.Unlock()
		e.asked.Done()
		e.asked.Wait()
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func newEngine(t *testing.T, role swarm.Info) *fakeEngine {
	t.Helper()
	e := &fakeEngine{info: system.Info{DockerRootDir: t.TempDir(), Swarm: role}}
	e.containers = []container.Summary{{ID: "plain", Names: []string{"/plain"}}}
	var records []agent.Record
	add := func(id string, desired api.TaskState, grace *durationpb.Duration) {
		spec := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{StopGracePeriod: grace}}}
		records = append(records, agent.Record{ID: id, Task: &api.Task{Id: id, DesiredState: desired, Spec: spec}})
		e.containers = append(e.containers, container.Summary{ID: id, Names: []string{"/s.1." + id}, Labels: map[string]string{taskIDLabel: id}})
	}
	add("db", api.TaskState_RUNNING, durationpb.New(time.Minute))
	add("web", api.TaskState_RUNNING, nil)
	add("replaced", api.TaskState_SHUTDOWN, durationpb.New(time.Hour))
	db, err := agent.OpenBolt(filepath.Join(e.info.DockerRootDir, "swarm", "worker", "tasks.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // it stays locked, as by a real engine
	e.db = db
	if err := db.Write(records, nil); err != nil {
		t.Fatal(err)
	}
	return e
}

func (e *fakeEngine) connect(t *testing.T) *client.Client {
	t.Helper()
	server := httptest.NewServer(e)
	t.Cleanup(server.Close)
	docker, err := client.New(client.WithHost("tcp://"+server.Listener.Addr().String()), client.WithAPIVersion("1.44"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = docker.Close() })
	return docker
}

// orderStops records that the engine has been told to stop every task.
func (e *fakeEngine) orderStops() error {
	records, err := e.db.Load()
	for _, r := range records {
		r.Task.DesiredState = api.TaskState_SHUTDOWN
	}
	return errors.Join(err, e.db.Write(records, nil))
}

func TestStop(t *testing.T) {
	worker := swarm.Info{LocalNodeState: swarm.LocalNodeStateActive, NodeID: "e1"}
	const wait = "/wait?condition=not-running"
	refusal := errors.New("unknown method")
	for name, c := range map[string]struct {
		role   swarm.Info
		leader error
		want   []string
	}{
		"announced":        {role: worker, want: []string{"db" + wait, "replaced" + wait, "web" + wait}},
		"without a leader": {role: worker, leader: errNoLeader, want: []string{"db/stop?t=60", "replaced" + wait, "web/stop?t=10"}},
		"an older leader":  {role: worker, leader: refusal},
		"a Docker manager": {role: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive, NodeID: "e1", ControlAvailable: true}},
		"in no swarm":      {role: swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}},
	} {
		t.Run(name, func(t *testing.T) {
			engine := newEngine(t, c.role)
			engine.asked.Add(len(c.want))
			s := stopper{docker: engine.connect(t), log: slog.New(slog.DiscardHandler), seen: map[string]bool{}}
			s.announce = func(context.Context, system.Info) error {
				if c.leader != nil {
					return c.leader
				}
				return engine.orderStops()
			}
			if err := s.run(t.Context()); (err != nil) != errors.Is(c.leader, refusal) {
				t.Errorf("got the error %v", err)
			}
			if slices.Sort(engine.requests); !slices.Equal(engine.requests, c.want) {
				t.Errorf("the engine got %q, want %q", engine.requests, c.want)
			}
		})
	}
}

func TestBeforeLeaveStopsTheTasksThatAnExitedAgentHasLeft(t *testing.T) {
	engine := newEngine(t, swarm.Info{LocalNodeState: swarm.LocalNodeStateActive})
	for _, c := range engine.containers {
		if c.ID == "db" || c.ID == "replaced" {
			c.Labels[nodeIDLabel] = "e1"
		}
	}
	want := []string{"db/stop?t=60", "replaced/stop?t=3600"}
	engine.asked.Add(len(want))
	docker := engine.connect(t)
	for _, nodeID := range []string{"", "another", "e1"} {
		if err := BeforeLeave(t.Context(), docker, nodeID, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	}
	if slices.Sort(engine.requests); !slices.Equal(engine.requests, want) {
		t.Errorf("the engine got %q, want %q", engine.requests, want)
	}
}
