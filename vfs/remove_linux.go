package vfs

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// A file is given back in pieces of shrinkBytes, or in shrinkSteps larger ones, with shrinkRest between them.
const (
	shrinkBytes = 1 << 20
	shrinkSteps = 64
	shrinkRest  = 2 * time.Millisecond
)

// remove gives the space of a large file back piece by piece. A disk that is told to discard
// some tens of megabytes at once holds up the syncs of the log for ten milliseconds.
func remove(name string) error {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() <= shrinkBytes {
		return os.Remove(name)
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return os.Remove(name)
	}
	defer func() { _ = f.Close() }() // which gives back whatever is left
	if err := os.Remove(name); err != nil {
		return err
	}
	if !unshared(f) {
		return nil
	}
	// A crash must not bring the name back with a part of the content.
	if err := (osFS{}).SyncDir(filepath.Dir(name)); err != nil {
		return err
	}
	step, rest := max(shrinkBytes, info.Size()/shrinkSteps), unix.NsecToTimespec(int64(shrinkRest))
	for size := info.Size() - step; size > 0 && f.Truncate(size) == nil; size -= step {
		_ = unix.Nanosleep(&rest, nil) // a signal may cut it short
	}
	return nil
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
