package process_test

import (
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent/exec/exectest"
	"skep/agent/exec/process"
	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/testing/testhost"
)

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		testhost.Lacks(t, "root")
	}
}

func shellSpec(script string) *skep.ProcessSpec {
	return &skep.ProcessSpec{Command: "/bin/sh", Args: []string{"-ec", script}}
}

func TestDefaultUser(t *testing.T) {
	t.Parallel()
	needRoot(t)
	m := newMachine(t)
	m.config.DefaultUser = "65432:65431"
	e := m.open(t)
	deps := exectest.Dependencies{Secrets: map[string]*api.Secret{"s1": {Spec: &api.SecretSpec{Data: []byte("hush")}}}}
	for user, want := range map[string]string{"": "65432 hush denied", "root": "0 hush"} {
		spec := shellSpec(`touch file; echo $(id -u) $(cat $SKEP_SECRETS_DIR/password) $(test -r ` + m.config.Dir + ` || echo denied)`)
		spec.User, spec.Secrets = user, []*skep.FileReference{{Id: "s1", Name: "password"}}
		contains(t, lines(t, start(t, e, taskOf(newID(), spec), deps), ""), want)
	}
}

func TestDefaultUserAppliesOnlyToUnstartedTasks(t *testing.T) {
	t.Parallel()
	needRoot(t)
	m := newMachine(t)
	before := m.open(t)
	spec := shellSpec("exec sleep 1000")
	spec.Health = &skep.HealthCheck{
		Interval: durationpb.New(time.Second),
		Probe:    &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{"test", "-w", m.config.Dir}}},
	}
	started, prepared := taskOf(newID(), spec), taskOf(newID(), shellSpec("touch file; id -u"))
	start(t, before, started, exectest.Dependencies{})
	if err := control(t, before, prepared, exectest.Dependencies{}).Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}

	m.config.DefaultUser = "65432:65431"
	after := m.open(t)
	if err := control(t, after, started, exectest.Dependencies{}).Start(t.Context()); err != nil {
		t.Errorf("the adopted task's probe must still run as root: %v", err)
	}
	c := control(t, after, prepared, exectest.Dependencies{})
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	contains(t, lines(t, c, ""), "65432")
}

func TestUnsetDefaultUserWarns(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for user, want := range map[string]bool{"": true, "root": false, "65432:65431": false} {
		var log strings.Builder
		m := newMachine(t)
		m.config.DefaultUser, m.config.Log = user, slog.New(slog.NewTextHandler(&log, nil))
		m.open(t)
		if strings.Contains(log.String(), "--default-task-user") != want {
			t.Errorf("user %q: log is %q", user, log.String())
		}
	}
}

func TestUnknownDefaultUser(t *testing.T) {
	t.Parallel()
	_, err := process.New(process.Config{Dir: t.TempDir(), DefaultUser: "no-such-user"})
	if err == nil || !strings.Contains(err.Error(), `default task user: no user "no-such-user"`) {
		t.Errorf("got %v", err)
	}
}

func TestSecretsPreferRun(t *testing.T) {
	// Not parallel: the exit of this thread would kill probes that other tests forked from it.
	runtime.LockOSThread() // never unlocked, so the thread and its mount namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		testhost.Lacks(t, "a mount namespace: "+err.Error())
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	description, err := newMachine(t).open(t).Describe(t.Context())
	if got := description.GetEngine().GetLabels()[state.ProcessSecretsLabel]; got != "memory: /run" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestOtherUserCanReopenItsOutput(t *testing.T) {
	t.Parallel()
	needRoot(t)
	spec := shellSpec("if (: >/dev/stdout 2>/dev/stderr); then echo opened; else echo denied; fi; echo result; exec sleep 1000")
	spec.Health = &skep.HealthCheck{
		Probe: &skep.HealthCheck_Command{Command: &skep.CommandProbe{Argv: []string{"sh", "-c", ": >/dev/stdout 2>/dev/stderr"}}},
	}
	spec.User = "65432:65431"
	contains(t, lines(t, start(t, newMachine(t).open(t), taskOf(newID(), spec), exectest.Dependencies{}), "result"), "opened")
}

func TestTemporaryWorkDirIsLockedAgainstCleanup(t *testing.T) {
	t.Parallel()
	needRoot(t)
	spec := shellSpec("flock --nonblock --conflict-exit-code 42 . true || status=$?; echo status=$status")
	spec.User = "65432:65431"
	contains(t, lines(t, start(t, newMachine(t).open(t), taskOf(newID(), spec), exectest.Dependencies{}), ""), "status=42")
}
