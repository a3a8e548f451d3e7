package process

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// watcher waits for changes in a directory.
type watcher struct {
	file *os.File // nil when polling
	stop func() bool
}

// pollInterval applies when inotify is unavailable, for example because
// fs.inotify.max_user_instances is exhausted.
const pollInterval = 200 * time.Millisecond

// watch starts watching dir until ctx is done. Changes before the first wait are not lost.
func watch(ctx context.Context, dir string) *watcher {
	w := &watcher{}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return w
	}
	file := os.NewFile(uintptr(fd), "inotify")
	const events = unix.IN_MODIFY | unix.IN_CREATE | unix.IN_MOVED_TO | unix.IN_DELETE_SELF
	if _, err := unix.InotifyAddWatch(fd, dir, events); err != nil {
		_ = file.Close()
		return w
	}
	w.file = file
	w.stop = context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Unix(1, 0)) })
	return w
}

// wait blocks until the directory may have changed or ctx is done. Events are coalesced.
func (w *watcher) wait(ctx context.Context) error {
	if w.file == nil {
		return sleep(ctx, pollInterval)
	}
	var events [4096]byte
	_, err := w.file.Read(events[:])
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

func (w *watcher) close() {
	if w.file != nil {
		w.stop()
		_ = w.file.Close()
	}
}
