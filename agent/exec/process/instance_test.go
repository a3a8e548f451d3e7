package process

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// unreadable returns a task whose shim has exited. Its exit record is replaced by a directory until
// heal is called.
func unreadable(t *testing.T) (i *instance, heal func(exitRecord)) {
	t.Helper()
	i = &instance{task: "t", dir: directory(t.TempDir()), exited: make(chan struct{})}
	if err := os.Mkdir(i.dir.path(exitFile), 0o700); err != nil {
		t.Fatal(err)
	}
	return i, func(exit exitRecord) {
		t.Helper()
		if err := errors.Join(os.Remove(i.dir.path(exitFile)), i.dir.write(exitFile, exit)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestExitRecordReadIsRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		i, heal := unreadable(t)
		result := make(chan error, 1)
		go func() { result <- i.watch(nil) }()
		synctest.Wait()
		if i.hasExited() {
			t.Fatalf("got exit %+v, want none yet", i.exit)
		}
		heal(exitRecord{Code: 3})
		if err := <-result; err != nil || !i.hasExited() || i.exit.Lost || i.exit.Code != 3 {
			t.Errorf("got %v, %+v; want exit code 3", err, i.exit)
		}
	})
}

func TestUnreadableExitRecordMarksTaskLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		i, _ := unreadable(t)
		begin := time.Now()
		if err := i.watch(nil); !errors.Is(err, errExitUnreadable) {
			t.Errorf("got %v, want errUnread", err)
		}
		if !i.hasExited() || !i.exit.Lost || !strings.Contains(i.exit.Cause, "is a directory") {
			t.Errorf("got %+v, want lost with a reason", i.exit)
		}
		if took := time.Since(begin); took < 30*time.Second || took > 2*time.Minute {
			t.Errorf("took %v, want about a minute", took)
		}
	})
}

func TestCloseKeepsUnreadExitRecord(t *testing.T) {
	t.Parallel()
	i, _ := unreadable(t)
	closing := make(chan struct{})
	close(closing)
	if err := i.watch(closing); err != nil || i.hasExited() {
		t.Errorf("got %v, over %v; want neither", err, i.hasExited())
	}
}

func TestLoadWithUnreadableRecord(t *testing.T) {
	t.Parallel()
	i, heal := unreadable(t)
	if err := i.dir.write(runFile, runRecord{Shim: identity{Pid: 1 << 22, Start: 1}}); err != nil {
		t.Fatal(err)
	}
	loaded, err := load(i.task, i.dir)
	if err != nil || loaded.hasExited() {
		t.Fatalf("got %+v, %v; want one whose end is not known", loaded, err)
	}
	heal(exitRecord{})
	if err := loaded.watch(nil); err != nil || loaded.exit.Lost {
		t.Errorf("got %v, %+v; want exit code 0", err, loaded.exit)
	}
}

func TestEarlierBootIsNotAdopted(t *testing.T) {
	t.Parallel()
	// The test process has the task's recorded PID and start time.
	self, err := identityOf(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	boot, err := bootID()
	if err != nil || boot == "" {
		t.Fatalf("boot ID: got %q, %v", boot, err)
	}
	for _, c := range []struct {
		what, boot string
		lives      bool
	}{
		{"this boot", boot, true},
		{"a boot that is not recorded", "", true},
		{"another boot", "another", false},
	} {
		dir := directory(t.TempDir())
		if err := dir.write(runFile, runRecord{Boot: c.boot, Shim: self, Process: self}); err != nil {
			t.Fatal(err)
		}
		i, err := load("t", dir)
		if err != nil || i.hasExited() == c.lives || i.hasExited() && (!i.exit.Lost || i.run.Process.Pid != 0) {
			t.Errorf("of %s: got %+v, %v; want lifetime %v", c.what, i, err, c.lives)
		}
		if i != nil && i.shim != nil {
			i.shim.close()
		}
	}
}
