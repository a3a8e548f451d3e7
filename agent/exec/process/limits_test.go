package process_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skep/agent/exec"
	"skep/agent/exec/exectest"
	"skep/api"
	"skep/internal/state"
	"skep/internal/testing/testhost"
)

// With writable cgroups the limits are enforced. Otherwise the task runs without limits and the
// node reports why.
func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	m := newMachine(t)
	m.config.Log = slog.New(slog.NewTextHandler(&log, nil))
	e := m.open(t)
	description, err := e.Describe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	note := description.GetEngine().GetLabels()[state.ProcessLimitsLabel]
	t.Log("limits:", note)

	limited := func(workload ...string) exec.Controller {
		task := taskOf(newID(), running(workload[0], workload[1:]...))
		task.Spec.Resources = &api.ResourceRequirements{Limits: &api.Resources{NanoCpus: 5e8, MemoryBytes: 64 << 20}}
		return start(t, e, task, exectest.Dependencies{})
	}
	if err := limited("exit", "0").Wait(t.Context()); err != nil {
		t.Errorf("wait: %v", err)
	}
	if strings.Contains(log.String(), "cannot enforce") != strings.HasPrefix(note, "none: ") {
		t.Errorf("limits are %q, but the log is %q", note, log.String())
	}
	switch {
	case strings.HasPrefix(note, "cgroup v"):
		wantExit(t, limited("hog").Wait(t.Context()), 137, "out of memory")
	case !strings.HasPrefix(note, "none: "):
		t.Errorf("label %s is %q, want a version of cgroups or a reason", state.ProcessLimitsLabel, note)
	}
}

// TestMemoryLimit is run as an unprivileged user, in a cgroup before and after its delegation.
func TestDelegatedCgroupV1(t *testing.T) {
	t.Parallel()
	const uid = 65432
	var groups []string
	script := "set -e"
	for _, controller := range []string{"cpu", "memory"} {
		dir, err := os.MkdirTemp("/sys/fs/cgroup/"+controller, "skep-test-") //nolint:usetesting // creates a cgroup
		if err != nil {
			testhost.Lacks(t, "root and cgroup v1: "+err.Error())
		}
		t.Cleanup(func() {
			if err := os.Remove(dir); err != nil {
				t.Error(err)
			}
		})
		if err := errors.Join(os.Chmod(dir, 0o755), os.Chown(dir+"/cgroup.procs", uid, uid)); err != nil {
			t.Fatal(err)
		}
		groups = append(groups, dir)
		script += fmt.Sprintf("; echo $$ >%s/cgroup.procs", dir)
	}
	dir := t.TempDir()
	binary, err := os.ReadFile("/proc/self/exe")
	syscall.ForkLock.RLock() // a concurrent fork would inherit the descriptor and cause ETXTBSY
	err = errors.Join(err, os.WriteFile(dir+"/test", binary, 0o755))
	syscall.ForkLock.RUnlock()
	if err := errors.Join(err, os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	run := func(want string) {
		cmd := osexec.CommandContext(t.Context(), "sh", "-c", script+"; exec ./test -test.v -test.run '^TestMemoryLimit$'")
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("want a pass with %q, got %v:\n%s", want, err, out)
		}
	}
	run("limits: none: ")
	for _, group := range groups {
		if err := os.Chown(group, uid, uid); err != nil {
			t.Fatal(err)
		}
	}
	run("limits: cgroup v1")
}
