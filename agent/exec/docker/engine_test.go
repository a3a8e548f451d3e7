package docker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"skep/agent/exec"
	"skep/agent/exec/docker"
	"skep/agent/exec/exectest"
	"skep/api"
	"skep/model/template"
)

// image is loaded into the engine by testdata/engine. Its registry is unreachable.
const image = "localhost:1/box:1"

// machine is an engine shared by successive executors.
type machine struct{ config docker.Config }

// newMachine skips the test if no engine is available.
func newMachine(t testing.TB) *machine {
	t.Helper()
	host := os.Getenv("SKEP_ENGINE_HOST")
	if host == "" {
		t.Skip("make test-docker runs it, with a private Docker Engine")
	}
	return &machine{docker.Config{Host: host, Node: newID("node"), FilesDir: filepath.Join(t.TempDir(), "files")}}
}

func (m *machine) open(t testing.TB) *docker.Executor {
	t.Helper()
	e, err := docker.New(m.config)
	if err != nil {
		t.Fatalf("create the executor: %v", err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Errorf("close the executor: %v", err)
		}
	})
	return e
}

func (m *machine) Executor(t *testing.T) exec.Executor { return m.open(t) }

func (m *machine) Task(_ *testing.T, b exectest.Behaviour) *api.Task {
	task := m.task("run")
	spec := task.GetSpec().GetContainer()
	switch {
	case b.Ends:
		spec.Args = append([]string{"exit", strconv.Itoa(b.ExitCode)}, b.Output...)
	case b.Unpreparable:
		spec.Image = "localhost:1/no/such/image"
	case b.Stubborn:
		spec.Args = append([]string{"stubborn"}, b.Output...)
	}
	if b.Port {
		task.Endpoint = &api.Endpoint{Ports: []*api.PortConfig{{TargetPort: 80, PublishMode: api.PortConfig_HOST}}}
	}
	return task
}

// task returns a task whose container runs with args.
func (m *machine) task(args ...string) *api.Task {
	return &api.Task{
		Id: newID("task"), ServiceId: "service1", NodeId: m.config.Node, Slot: 2,
		ServiceAnnotations: &api.Annotations{Name: "web"},
		DesiredState:       api.TaskState_RUNNING,
		Spec:               &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image, Args: args}}},
	}
}

var ids atomic.Int64

func newID(kind string) string { return fmt.Sprintf("%s%dx%d", kind, os.Getpid(), ids.Add(1)) }

func TestConformance(t *testing.T) {
	t.Parallel()
	exectest.Run(t, func(t *testing.T) exectest.Machine { return newMachine(t) })
}

// control returns a controller for task and removes the task on cleanup.
func control(t testing.TB, e *docker.Executor, task *api.Task, deps exectest.Dependencies) exec.Controller {
	t.Helper()
	deps.On = template.Node{ID: task.GetNodeId(), Hostname: "host1"}
	c, err := e.Controller(task, deps)
	if err != nil {
		t.Fatalf("make a controller: %v", err)
	}
	t.Cleanup(func() {
		if err := errors.Join(c.Close(), e.Remove(context.Background(), task.GetId())); err != nil {
			t.Errorf("remove the task: %v", err)
		}
	})
	return c
}

// lines returns a task's output until it exits.
func lines(t testing.TB, c exec.Controller) string {
	t.Helper()
	var out strings.Builder
	for message, err := range c.(exec.Logger).Logs(t.Context(), exec.LogOptions{Follow: true}) {
		if err != nil {
			t.Fatalf("logs: %v", err)
		}
		if message.Time.IsZero() {
			t.Errorf("%.20q has no timestamp", message.Data)
		}
		out.Write(message.Data)
	}
	return out.String()
}

func start(t testing.TB, e *docker.Executor, task *api.Task, deps exectest.Dependencies) exec.Controller {
	t.Helper()
	c := control(t, e, task, deps)
	for _, verb := range []exec.Verb{exec.Prepare, exec.Start} {
		if out := exec.Do(t.Context(), c, verb); out.Err != nil {
			t.Fatalf("%v: %v", verb, out.Err)
		}
	}
	return c
}

func TestPullErrorRejectsTask(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task := m.task("run")
	task.GetSpec().GetContainer().Image = "localhost:1/no/such:image"
	err := control(t, m.open(t), task, exectest.Dependencies{}).Prepare(t.Context())
	if err == nil || exec.IsTemporary(err) || !strings.HasPrefix(err.Error(), "pull image localhost:1/no/such:image: ") || !strings.Contains(err.Error(), "refused") {
		t.Errorf("prepare: got %v, want the error of the pull", err)
	}
}

func TestUnrelatedContainerIsUntouched(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	e := m.open(t)
	first, second := m.task("run"), m.task("run")
	first.Annotations = &api.Annotations{Name: newID("name")}
	second.Annotations = first.Annotations
	c := start(t, e, first, exectest.Dependencies{})
	other := control(t, e, second, exectest.Dependencies{})
	if err := other.Prepare(t.Context()); err == nil || exec.IsTemporary(err) || !strings.Contains(err.Error(), "already in use") {
		t.Errorf("prepare: got %v, want that the name is taken", err)
	}
	if err := other.Remove(t.Context()); err != nil {
		t.Errorf("remove: %v", err)
	}
	if status, err := c.(exec.ContainerStatuser).ContainerStatus(t.Context()); err != nil || status.GetPid() <= 0 {
		t.Errorf("container status: got %v, %v; want running", status, err)
	}
}

func TestOrphansAreListedAndRemoved(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task := m.task("stubborn")
	start(t, m.open(t), task, exectest.Dependencies{})
	elsewhere := newMachine(t).open(t) // another agent on the same engine
	if tasks, err := elsewhere.Tasks(); err != nil || len(tasks) != 0 {
		t.Errorf("tasks of another node: got %q, %v; want none", tasks, err)
	}
	e := m.open(t)
	if tasks, err := e.Tasks(); err != nil || len(tasks) != 1 || tasks[0] != task.GetId() {
		t.Fatalf("tasks: got %q, %v; want %s", tasks, err, task.GetId())
	}
	for range 2 {
		if err := e.Remove(t.Context(), task.GetId()); err != nil {
			t.Fatalf("remove: %v", err)
		}
	}
	if tasks, err := e.Tasks(); err != nil || len(tasks) != 0 {
		t.Errorf("tasks: got %q, %v; want none", tasks, err)
	}
}

func TestTTYLogs(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	long := strings.Repeat("long ", 20_000)
	task := m.task("exit", "0", "one", long, "two")
	task.GetSpec().GetContainer().Tty = true
	if got := lines(t, start(t, m.open(t), task, exectest.Dependencies{})); got != "one\r\n"+long+"\r\ntwo\r\n" {
		t.Errorf("got %.20q and %d bytes, want three lines", got, len(got))
	}
}
