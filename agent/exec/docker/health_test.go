package docker_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent/exec"
	"skep/agent/exec/exectest"
	"skep/api"
)

// probed returns a task that is healthy as long as the file exists.
func probed(t *testing.T, m *machine) (task *api.Task, file string) {
	t.Helper()
	dir := t.TempDir()
	task = m.task("run")
	spec := task.GetSpec().GetContainer()
	spec.Mounts = []*api.Mount{{Source: dir, Target: "/health"}}
	spec.Healthcheck = &api.HealthConfig{
		Test: []string{"CMD", "/box", "exists", "/health/good"}, Retries: 1,
		Interval: durationpb.New(100 * time.Millisecond), Timeout: durationpb.New(20 * time.Second),
	}
	return task, filepath.Join(dir, "good")
}

func TestHealthCheckLifecycle(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task, file := probed(t, m)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := start(t, m.open(t), task, exectest.Dependencies{})
	result := make(chan error)
	go func() { result <- c.Wait(t.Context()) }()
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	err := <-result
	if err == nil || exec.IsTemporary(err) || !strings.Contains(err.Error(), "unhealthy container: not well") {
		t.Errorf("wait: got %v, want the probe's output", err)
	}
	var exit *exec.ExitError
	if err := c.Wait(t.Context()); err != nil && !errors.As(err, &exit) {
		t.Errorf("wait again: got %v, want exited", err)
	}
}

func TestNeverHealthyFailsStart(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	task, _ := probed(t, m)
	c := control(t, m.open(t), task, exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err != nil {
		t.Fatalf("prepare: %v", err)
	}
	if err := c.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "unhealthy container: not well") {
		t.Errorf("start: got %v, want the probe's output", err)
	}
	status, err := c.(exec.ContainerStatuser).ContainerStatus(t.Context())
	if err != nil || status.GetContainerId() == "" || status.GetPid() != 0 {
		t.Errorf("container status: got %v, %v; want a container that has ended", status, err)
	}
}
