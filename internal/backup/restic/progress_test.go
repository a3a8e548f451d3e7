package restic

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
	"skep/internal/testing/testhost"
)

func TestOnlyTimeWithoutProgressCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const busy = 10 * time.Hour
		began := time.Now()
		ctx, stop := WhileProgressing(t.Context(), StallLimit, func() bool { return time.Since(began) <= busy })
		defer stop()
		if <-ctx.Done(); time.Since(began) != busy+StallLimit || !errors.Is(context.Cause(ctx), ErrStalled) {
			t.Errorf("got %v after %v", context.Cause(ctx), time.Since(began))
		}
	})
}

// needCounters skips a test unless the kernel counts the input and output of processes.
func needCounters(t *testing.T) {
	t.Helper()
	if _, known := bytesMoved(int64(os.Getpid())); !known {
		testhost.Lacks(t, "/proc/PID/io")
	}
}

func TestProgressIsDataOrTheLackOfInput(t *testing.T) {
	t.Parallel()
	needCounters(t)
	cat := exec.CommandContext(t.Context(), "cat")
	in, err := cat.StdinPipe()
	must(t, errors.Join(err, cat.Start()))
	defer func() { must(t, errors.Join(in.Close(), cat.Wait())) }()
	var work activity
	if work.pid.Store(int64(cat.Process.Pid)); work.progressed() {
		t.Error("a process that waits makes progress")
	}
	if work.awaitsInput = new(feed).empty; !work.progressed() {
		t.Error("a process without input is stalled")
	}
	_, err = in.Write(make([]byte, 16*minProgress))
	must(t, err)
	if work.awaitsInput = nil; !work.progressed() {
		t.Error("a process that copies data is stalled")
	}
}

func TestStorageThatDoesNotAnswerEndsRestic(t *testing.T) {
	needCounters(t)
	dir := t.TempDir()
	script := "#!/bin/sh\ncase $* in version) echo restic 0.18.1; exit;; *unlock*) : >$0.unlocked; exit;; esac\nexec sleep 9999\n"
	must(t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	r := Repository{BackupRepository: &skep.BackupRepository{}, stallLimit: 30 * time.Millisecond}
	_, err := r.SaveStream(t.Context(), Subject{}, OutputFile, func(_ context.Context, w io.Writer) error {
		_, err := w.Write(make([]byte, 16*minProgress))
		return err
	})
	if !errors.Is(err, ErrStalled) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(dir + "/restic.unlocked"); err != nil {
		t.Errorf("its lock would keep the other nodes from finishing their snapshots: %v", err)
	}
}
