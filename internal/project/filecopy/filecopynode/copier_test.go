package filecopynode

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/container"

	"skep/internal/engine/taskfiles"
)

func TestBackupPauseEndsACopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var paused atomic.Pointer[[]string]
		paused.Store(&[]string{"worker"})
		c := &Copier{PausedByBackup: func() []string { return *paused.Load() }}
		stall := func(ctx context.Context) error {
			paused.Store(&[]string{"worker", "web"})
			<-ctx.Done()
			return ctx.Err()
		}
		succeed := func(context.Context) error { return nil }
		if err := c.unlessPaused(t.Context(), "web", succeed); err != nil {
			t.Errorf("during the pause of another container: %v", err)
		}
		if err := c.unlessPaused(t.Context(), "web", stall); err == nil || !strings.Contains(err.Error(), "a backup pauses") {
			t.Errorf("a stalled copy got %v", err)
		}
		if c.unlessPaused(t.Context(), "web", succeed) == nil {
			t.Error("a copy began during the pause")
		}
	})
}

func TestStandInsStayUntilTheLastCopyEnds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/files"
	c, source := &Copier{Secrets: taskfiles.Dir(dir)}, dir+"/task/0"
	for range 2 {
		if err := c.holdStandIns("task", []container.MountPoint{{Source: source}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, stays := range []bool{true, false} {
		c.releaseStandIns("task")
		if _, err := os.Stat(source); (err == nil) != stays {
			t.Errorf("got %v, want that the file stays: %v", err, stays)
		}
	}
}
