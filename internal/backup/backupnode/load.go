package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/model"
)

var errLoadFillsDisk = errors.New("the load was stopped because the disk is almost full: make room, or choose another node with --to")

// load answers a LOAD request. The stages stay empty until the task has loaded the whole dump and stopped.
func (rn *Runner) load(ctx context.Context, repository restic.Repository, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	switch {
	case rn.NoExec:
		return nil, model.Errorf(model.Precondition, "its swarmd runs with --no-exec, which refuses load commands: choose another node with --to")
	case len(r.Data) == 0:
		return nil, model.Errorf(model.Invalid, "the request names no volume to load")
	case r.TaskId == "":
		return rn.alone(ctx, r, rn.prepareLoad)
	}
	task := loadTask{engine: rn.Engine, id: r.TaskId}
	err := task.load(ctx, repository, r.Data[0].Snapshot.GetId(), r.Command)
	if err == nil {
		err = rn.stageLoaded(ctx, r)
	}
	if errors.Is(err, errLoadFillsDisk) && r.OfRollback { // which cannot choose another node
		err = errors.New("the load was stopped because the disk is almost full: make room, or leave other data as it is with --except")
	}
	if err != nil {
		return nil, lasting(ctx, r.Data[0], err)
	}
	return &skep.NodeBackupReply{}, nil
}

// prepareLoad empties the stages, which may hold a part of an earlier attempt.
func (rn *Runner) prepareLoad(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	for _, d := range r.Data {
		s, err := rn.stageOf(ctx, r.RestoreId, d, true)
		if err == nil {
			_, err = rn.prepare(ctx, s, d)
		}
		if err != nil {
			return nil, lasting(ctx, d, err)
		}
	}
	return &skep.NodeBackupReply{}, nil
}

// stageLoaded moves the contents of the stopped task's volumes into the stages.
func (rn *Runner) stageLoaded(ctx context.Context, r *skep.NodeBackupRequest) error {
	c, err := rn.Engine.InspectTask(ctx, r.TaskId)
	if err != nil {
		return err
	}
	sources := map[string]string{}
	written := false
	for _, m := range c.Mounts {
		target := filepath.Clean(m.Destination)
		sources[target] = m.Source
		written = written || r.LoadTargets[target] != "" && hasFiles(m.Source)
	}
	if !written {
		return errors.New("the load wrote no file to it, so the database keeps its data elsewhere: mount the volume at the image's data directory")
	}
	for _, d := range r.Data {
		s, err := rn.stageOf(ctx, r.RestoreId, d, false)
		if err != nil {
			return err
		}
		for target, place := range r.LoadTargets {
			if volume, _, _ := strings.Cut(place, "/"); volume != d.Name {
				continue
			}
			if err := moveDirectory(ctx, sources[target], filepath.Join(s.fetched(), place)); err != nil {
				return fmt.Errorf("take the loaded data from %s: %w", target, err)
			}
		}
		if err := s.adopt(true); err != nil {
			return err
		}
	}
	// The engine deletes the volumes after their container, so they were whole if that still exists.
	_, err = rn.Engine.InspectTask(ctx, r.TaskId)
	return err
}

func hasFiles(dir string) (found bool) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error { // an unreadable volume counts as empty
		if err == nil && entry.Type().IsRegular() {
			found = true
			return fs.SkipAll
		}
		return err
	})
	return found
}

// moveDirectory leaves a directory at from, which the engine expects in a volume.
func moveDirectory(ctx context.Context, from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	err := os.Rename(from, to)
	if err == nil {
		return os.Mkdir(from, 0o700)
	}
	if !errors.Is(err, unix.EXDEV) { // a volume may be bound to a folder on another disk
		return err
	}
	return whileRoom(ctx, filepath.Dir(to), func(ctx context.Context) error {
		if output, err := exec.CommandContext(ctx, "cp", "-a", from, to).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %.400s", err, output)
		}
		return nil
	})
}

// whileRoom runs write, and interrupts it before it fills the disk of dir, on which the live data may be. The size of a
// dump does not tell how large its database is.
func whileRoom(ctx context.Context, dir string, write func(context.Context) error) error {
	const reserve = 4 * spareBytes // the writer goes on until it is stopped
	ctx, cancel := context.WithCancel(ctx)
	var full error
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ctx.Err() == nil {
			if free, err := freeBytes(dir); err == nil && free < reserve {
				full = errLoadFillsDisk
				cancel()
			}
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	err := write(ctx)
	cancel()
	watcher.Wait()
	if full != nil {
		return full
	}
	return err
}
