package backupnode

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timeResolution covers the coarsest times that a file system keeps, and the lag of the kernel's clock for them.
const timeResolution = 1100 * time.Millisecond

// entry is a file of any type, named relative to an open directory.
type entry struct {
	dir  int
	name string
	stat unix.Stat_t
}

func (e *entry) changedSince(t time.Time) bool { return !time.Unix(e.stat.Ctim.Unix()).Before(t) }

// revealMappedWrites makes the next write to each memory-mapped page change the times of its file. That happens
// only for the first write after the page was flushed.
func revealMappedWrites(path string) {
	if fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
		_ = unix.Syncfs(fd) // the backup itself reports what cannot be read
		_ = unix.Close(fd)
	}
}

// changedSince reports whether anything at path may have changed since t.
func changedSince(ctx context.Context, path string, t time.Time) bool {
	return walk(ctx, &entry{dir: unix.AT_FDCWD, name: path}, func(e *entry) error {
		if e.changedSince(t) {
			return io.EOF
		}
		return nil
	}) != nil
}

// changedBytes returns the total size of the files at path that have changed since t.
func changedBytes(ctx context.Context, path string, t time.Time) (size uint64) {
	_ = walk(ctx, &entry{dir: unix.AT_FDCWD, name: path}, func(e *entry) error {
		if e.stat.Mode&unix.S_IFMT == unix.S_IFREG && e.changedSince(t) {
			size += uint64(e.stat.Size)
		}
		return nil
	}) // the backup itself reports what cannot be read
	return size
}

// markChanged makes restic read again the files that have changed since t. It would otherwise miss a write that came
// within the same clock tick as its look at the file. Only the time of the last status change is affected.
func markChanged(ctx context.Context, path string, t time.Time) error {
	return walk(ctx, &entry{dir: unix.AT_FDCWD, name: path}, func(e *entry) error { return e.markIfChanged(t) })
}

// markForNextRun makes the next backup read the files that have changed since their pages were flushed at t. Such a
// file may have dirty pages, and a write to those through a memory mapping changes none of its times. restic would
// keep the contents that it has just read until the file changes in another way.
func markForNextRun(ctx context.Context, path string, t time.Time) {
	// A backup that was interrupted may have left a snapshot too. The wait is limited, because swarmd may be stopping.
	const patience = 10 * time.Second
	marking, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(patience, stop) })()
	_ = walk(marking, &entry{dir: unix.AT_FDCWD, name: path}, func(e *entry) error {
		_ = e.markIfChanged(t) // it is gone or append-only, and then has no mapping that matters
		return nil
	}) // the backup itself reports what cannot be read
}

func (e *entry) markIfChanged(t time.Time) error {
	if e.stat.Mode&unix.S_IFMT != unix.S_IFREG || !e.changedSince(t) {
		return nil
	}
	return unix.UtimesNanoAt(e.dir, e.name, []unix.Timespec{e.stat.Atim, {Nsec: unix.UTIME_OMIT}}, unix.AT_SYMLINK_NOFOLLOW)
}

// walk visits e and everything below it, without following links. It visits a directory after its entries, so that
// the directory shows a change of them that the walk has missed, such as a deletion.
func walk(ctx context.Context, e *entry, visit func(*entry) error) error {
	if err := unix.Fstatat(e.dir, e.name, &e.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &os.PathError{Op: "stat", Path: e.name, Err: err}
	}
	if e.stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		return visit(e)
	}
	fd, err := unix.Openat(e.dir, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: e.name, Err: err}
	}
	dir := os.NewFile(uintptr(fd), e.name)
	defer dir.Close()
	for {
		const batch = 1024
		names, err := dir.Readdirnames(batch)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		for _, name := range names {
			if err := walk(ctx, &entry{dir: fd, name: name}, visit); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	if err := unix.Fstat(fd, &e.stat); err != nil {
		return err
	}
	return visit(e)
}
