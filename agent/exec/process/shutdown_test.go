package process_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent/exec"
	"skep/agent/exec/exectest"
	"skep/agent/exec/process"
)

func TestStopAll(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	e := m.open(t)
	polite, stubborn := running("signal"), running("stubborn")
	polite.StopSignal = "SIGUSR2"
	stubborn.StopGrace = durationpb.New(100 * time.Millisecond)
	first := start(t, e, taskOf(newID(), polite), exectest.Dependencies{})
	second := start(t, e, taskOf(newID(), stubborn), exectest.Dependencies{})
	failed := start(t, e, taskOf(newID(), running("exit", "3")), exectest.Dependencies{})
	ready(t, first)
	ready(t, second)
	wantExit(t, failed.Wait(t.Context()), 3, "")

	if err := process.StopAll(t.Context(), m.config.Dir); err != nil {
		t.Fatal(err)
	}
	for _, c := range []exec.Controller{first, second} {
		if pid := pidOf(t, c); alive(pid) {
			t.Errorf("process %d is still running", pid)
		}
		if err := c.Wait(t.Context()); !errors.Is(err, exec.ErrNodeStopped) {
			t.Errorf("wait: got %v, want ErrNodeStopped", err)
		}
	}
	contains(t, lines(t, first, ""), "got "+syscall.SIGUSR2.String())
	wantExit(t, failed.Wait(t.Context()), 3, "")
}

func TestTaskOfEarlierBoot(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		workload []string
		toShim   syscall.Signal
		want     error
	}{
		{"stopped by init", []string{"run"}, syscall.SIGTERM, exec.ErrNodeStopped},
		{"power loss", []string{"run"}, syscall.SIGKILL, exec.ErrNodeStopped},
		{"completed before the reboot", []string{"exit", "0"}, 0, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			task := taskOf(newID(), running(tt.workload[0], tt.workload[1:]...))
			c := start(t, m.open(t), task, exectest.Dependencies{})
			if tt.toShim != 0 {
				if err := syscall.Kill(parentOf(t, pidOf(t, c)), tt.toShim); err != nil {
					t.Fatal(err)
				}
			}
			if err := c.Wait(t.Context()); errors.Is(err, exec.ErrNodeStopped) {
				t.Fatalf("wait without a reboot: %v", err)
			}

			path := filepath.Join(m.config.Dir, task.GetId(), "run.json")
			record, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			record = regexp.MustCompile(`"boot":"[^"]+"`).ReplaceAll(record, []byte(`"boot":"earlier"`))
			if err := os.WriteFile(path, record, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := control(t, m.open(t), task, exectest.Dependencies{}).Wait(t.Context()); !errors.Is(err, tt.want) {
				t.Errorf("wait after the reboot: got %v, want %v", err, tt.want)
			}
		})
	}
}
