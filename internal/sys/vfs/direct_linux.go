package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Direct implements File. If the file system rejects O_DIRECT, now or on a write, the
// file falls back to buffered I/O.
func (f osFile) Direct() { f.setDirect(true) }

// WriteAt implements File.
func (f osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if errors.Is(err, unix.EINVAL) {
		f.setDirect(false)
		return f.File.WriteAt(p, off)
	}
	return n, err
}

// setDirect sets or clears O_DIRECT, ignoring errors.
func (f osFile) setDirect(want bool) {
	conn, err := f.SyscallConn()
	if err != nil {
		return // the next write reports the closed file
	}
	_ = conn.Control(func(fd uintptr) {
		flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0)
		is := flags&unix.O_DIRECT != 0
		if err == nil && is != want {
			_, _ = unix.FcntlInt(fd, unix.F_SETFL, flags^unix.O_DIRECT)
		}
	})
}
