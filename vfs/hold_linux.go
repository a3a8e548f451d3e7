package vfs

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// A file is given back in pieces of shrinkBytes, or in shrinkSteps larger ones, with shrinkRest between them.
const (
	shrinkBytes = 1 << 20
	shrinkSteps = 64
	shrinkRest  = 10 * time.Millisecond
)

// Hold keeps the space of the large files in dirs until release is called, which must be once. That gives
// back the space of those that were removed meanwhile piece by piece, in some tenths of a second for each,
// or at once when ctx ends: a disk that is told to discard tens of megabytes holds up all syncs for ten
// milliseconds. It does nothing but for the file system of [OS]; what it cannot hold is removed as ever.
func Hold(fsys FS, dirs ...string) (release func(context.Context)) {
	var held []*os.File
	if fsys == OS() {
		for _, dir := range dirs {
			held = append(held, openLarge(dir)...)
		}
	}
	return func(ctx context.Context) {
		for _, f := range held {
			shrink(ctx, f)
			_ = f.Close() // nothing was written
		}
	}
}

func openLarge(dir string) (files []*os.File) {
	entries, _ := os.ReadDir(dir) // whoever removes them tells what is wrong
	for _, e := range entries {
		if info, err := e.Info(); err != nil || !info.Mode().IsRegular() || info.Size() <= shrinkBytes {
			continue
		}
		if f, err := os.OpenFile(filepath.Join(dir, e.Name()), os.O_WRONLY, 0); err == nil {
			files = append(files, f)
		}
	}
	return files
}

// shrink leaves one piece of a file that nobody else has.
func shrink(ctx context.Context, f *os.File) {
	info, err := f.Stat()
	// A crash must not bring the name back with a part of the content.
	if err != nil || !unshared(f) || OS().SyncDir(filepath.Dir(f.Name())) != nil {
		return
	}
	step := max(shrinkBytes, info.Size()/shrinkSteps)
	for size := info.Size() - step; size > 0 && f.Truncate(size) == nil; size -= step {
		select {
		case <-time.After(shrinkRest):
		case <-ctx.Done():
			return
		}
	}
}

// unshared reports whether a file is known to have no name, and to be open nowhere else: a snapshot
// may be on its way to another manager, or into a backup. Only then is a write lease granted.
func unshared(f *os.File) bool {
	var stat unix.Stat_t
	if unix.Fstat(int(f.Fd()), &stat) != nil || stat.Nlink > 0 {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	return err == nil
}
