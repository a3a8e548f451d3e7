package shippedclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	workspacePattern = "swarmctl-upload-*"
	tagsFile         = "tags"
)

// workspace is a temporary folder that also lists temporary tags. It is locked while its process lives, so the next
// swarmctl can tell what a killed one has left.
type workspace struct {
	dir  string
	lock *os.File
}

// newWorkspace removes the user's abandoned workspaces, and creates one.
func newWorkspace(ctx context.Context) (*workspace, error) {
	parent := cmp.Or(os.Getenv("TMPDIR"), "/var/tmp") // /tmp is often in memory
	others, _ := filepath.Glob(filepath.Join(parent, workspacePattern, tagsFile))
	for _, list := range others {
		if abandoned, err := lockWorkspace(filepath.Dir(list)); err == nil {
			abandoned.remove(ctx)
		}
	}
	dir, err := os.MkdirTemp(parent, workspacePattern)
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable folder", err)
	}
	w, err := lockWorkspace(dir)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w; set TMPDIR to a local folder", dir, errors.Join(err, os.Remove(dir)))
	}
	// Only the list makes it visible to other processes, so they cannot take the lock first.
	if err := w.noteTag(""); err != nil {
		w.remove(ctx)
		return nil, err
	}
	return w, nil
}

func lockWorkspace(dir string) (*workspace, error) {
	var info syscall.Stat_t
	if err := syscall.Lstat(dir, &info); err != nil {
		return nil, err
	}
	if int(info.Uid) != os.Geteuid() {
		return nil, errors.New("it belongs to another user")
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &workspace{dir: dir, lock: lock}, nil
}

// noteTag must precede the creation of a temporary tag.
func (w *workspace) noteTag(tag string) error {
	list, err := os.OpenFile(filepath.Join(w.dir, tagsFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(list, tag)
	return errors.Join(err, list.Close())
}

// remove deletes the tags and the folder, also after an interruption. It ignores failures, which only cost space.
func (w *workspace) remove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	list, _ := os.ReadFile(filepath.Join(w.dir, tagsFile))
	if tags := strings.Fields(string(list)); len(tags) > 0 {
		_, _ = Docker(ctx, append([]string{"image", "rm", "--no-prune"}, tags...)...)
	}
	_ = os.RemoveAll(w.dir)
	_ = w.lock.Close()
}
