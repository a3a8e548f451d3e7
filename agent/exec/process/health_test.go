package process_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent/exec"
	"skep/agent/exec/exectest"
	"skep/api"
	"skep/api/skep"
)

// serving returns a task that listens on a dynamic port.
func serving(health *skep.HealthCheck, args ...string) *api.Task {
	spec := running("serve", args...)
	spec.Health = health
	spec.StopGrace = durationpb.New(0)
	task := taskOf(newID(), spec)
	task.Endpoint = &api.Endpoint{Ports: []*api.PortConfig{{TargetPort: 80, PublishMode: api.PortConfig_HOST}}}
	return task
}

func probes() map[string]*skep.HealthCheck {
	return map[string]*skep.HealthCheck{
		"http":    {Probe: &skep.HealthCheck_Http{Http: &skep.HTTPProbe{Path: "/healthz"}}},
		"port 80": {Probe: &skep.HealthCheck_Http{Http: &skep.HTTPProbe{Path: "/healthz", Port: 80}}},
		"tcp":     {Probe: &skep.HealthCheck_Tcp{Tcp: &skep.TCPProbe{}}},
		"command": {Probe: &skep.HealthCheck_Command{Command: &skep.CommandProbe{
			Argv: []string{executable(), "workload", "environ"}, // exits with 0
		}}},
	}
}

func TestStartWaitsForHealth(t *testing.T) {
	t.Parallel()
	for name, check := range probes() {
		c := start(t, newMachine(t).open(t), serving(check), exectest.Dependencies{})
		if name != "command" { // the command probe does not contact the server
			response, err := http.Get(url(t, c) + "/healthz")
			if err != nil {
				t.Fatalf("%s: started but not responding: %v", name, err)
			}
			if err := response.Body.Close(); err != nil {
				t.Error(err)
			}
		}
		if err := c.Shutdown(t.Context()); err != nil {
			t.Errorf("%s: shutdown: %v", name, err)
		}
	}
}

func url(t *testing.T, c exec.Controller) string {
	t.Helper()
	status, err := c.(exec.PortStatuser).PortStatus(t.Context())
	if err != nil || len(status.GetPorts()) == 0 {
		t.Fatalf("port status: %v, %v", status, err)
	}
	return fmt.Sprint("http://127.0.0.1:", status.GetPorts()[0].GetPublishedPort())
}

func TestUnhealthyTaskIsStopped(t *testing.T) {
	t.Parallel()
	check := probes()["http"]
	check.Interval, check.Retries = durationpb.New(10*time.Millisecond), 2
	check.StartPeriod = durationpb.New(time.Minute)
	c := start(t, newMachine(t).open(t), serving(check), exectest.Dependencies{})
	result := make(chan error)
	go func() { result <- c.Wait(t.Context()) }()
	response, err := http.Get(url(t, c) + "/sicken")
	if err != nil {
		t.Fatal(err)
	}
	if err := response.Body.Close(); err != nil {
		t.Error(err)
	}
	if err := <-result; err == nil || !strings.HasPrefix(err.Error(), "task: unhealthy process: ") || !strings.Contains(err.Error(), "500") {
		t.Errorf("wait: got %v, want an unhealthy process and its status 500", err)
	}
	if pid := pidOf(t, c); alive(pid) {
		t.Errorf("process %d is still running", pid)
	}
}

func TestNeverHealthyTaskIsStopped(t *testing.T) {
	t.Parallel()
	check := &skep.HealthCheck{
		Probe: &skep.HealthCheck_Command{Command: &skep.CommandProbe{
			Argv: []string{executable(), "workload", "exit", "1", "not today"},
		}},
		Interval: durationpb.New(10 * time.Millisecond),
		Retries:  2,
	}
	c := control(t, newMachine(t).open(t), serving(check), exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	err := c.Start(t.Context())
	if err == nil || !strings.Contains(err.Error(), "unhealthy process") || !strings.Contains(err.Error(), "not today") {
		t.Errorf("start: got %v, want an unhealthy process, and the probe's output", err)
	}
	if pid := pidOf(t, c); alive(pid) {
		t.Errorf("process %d is still running", pid)
	}
}

func TestExitBeforeHealthy(t *testing.T) {
	t.Parallel()
	spec := running("exit", "5")
	spec.Health = &skep.HealthCheck{Probe: &skep.HealthCheck_Tcp{Tcp: &skep.TCPProbe{Port: 1}}}
	c := control(t, newMachine(t).open(t), taskOf(newID(), spec), exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantExit(t, c.Start(t.Context()), 5, "exited before becoming healthy")
}

// The manager accepts a zero duration as a request for the default.
func TestZeroProbeDurationsAreDefaults(t *testing.T) {
	t.Parallel()
	spec, zero := running("run"), durationpb.New(0)
	spec.Health = &skep.HealthCheck{
		Probe: &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{"true"}}}, Interval: zero, Timeout: zero, StartPeriod: zero,
	}
	c := control(t, newMachine(t).open(t), taskOf(newID(), spec), exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestProbeTimeout(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pids")
	script := filepath.Join(t.TempDir(), "probe")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho $$ >> "+file+"\nwhile :; do read x < /dev/tty0 || :; done\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	spec := running("run")
	spec.Health = &skep.HealthCheck{
		Probe:    &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{script}}},
		Timeout:  durationpb.New(200 * time.Millisecond),
		Interval: durationpb.New(time.Millisecond),
		Retries:  10, // under load, early probes may time out before their script starts
	}
	c := control(t, newMachine(t).open(t), taskOf(newID(), spec), exectest.Dependencies{})
	if err := c.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "deadline exceeded") {
		t.Errorf("start: got %v, want that the probe took too long", err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		var pid int
		if _, err := fmt.Sscan(line, &pid); err != nil || alive(pid) {
			t.Errorf("probe %q is still running, %v", line, err)
		}
	}
}
