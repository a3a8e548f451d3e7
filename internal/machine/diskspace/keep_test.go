package diskspace

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

func TestNodesHearOfPinnedImages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		task := func(id, image string) *api.Task {
			spec := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
			return &api.Task{Id: id, Spec: spec, DesiredState: api.TaskState_RUNNING}
		}
		expect := func(when string, d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := s.pinned.Swap(nil); got == nil || !slices.Equal(got.Pinned, want) {
				t.Fatalf("%s: the node got %v, want %q", when, got, want)
			}
		}
		s.create(task("1", "db:1@sha256:a"), task("2", "bare:1"), task("3", state.ImageHost+"/shop/web@sha256:b"))
		s.silent.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		synctest.Wait()
		s.silent.Store(false)
		expect("once it has connected to a new leader", measureTimeout+retryInterval, "db:1@sha256:a")

		s.create(task("4", "db:1@sha256:a"), task("5", "bare:2"))
		time.Sleep(announceInterval / 2)
		if got := s.pinned.Load(); got != nil {
			t.Errorf("tasks without a new digest caused the announcement %v", got)
		}
		s.create(task("6", "db:1@sha256:c"))
		expect("after a new image", announcePause, "db:1@sha256:a", "db:1@sha256:c")
		expect("in case it has restarted", announceInterval, "db:1@sha256:a", "db:1@sha256:c")
		s.update(func(tx *store.Tx) error {
			old, _ := tx.Tasks.Get("6")
			return tx.Delete(old)
		})
		expect("once an image is unneeded", announceInterval, "db:1@sha256:a")
	})
}
