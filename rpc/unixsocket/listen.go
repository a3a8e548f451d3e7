package unixsocket

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"skep/model"
)

const (
	socketMode = 0o660
	// maxSocketPath is the size of sockaddr_un.sun_path without the terminator.
	maxSocketPath = 107
	probeTimeout  = time.Second
)

// Listen creates a socket with mode 0660 and, if needed, its directory with dirMode. It
// replaces a stale socket, but fails if the socket is in use or path is another kind of
// file. Errors name flag as the way to choose another path.
func Listen(path string, dirMode fs.FileMode, flag string) (*Listener, error) {
	if len(path) > maxSocketPath {
		return nil, model.Errorf(model.Invalid, "socket path %s is %d bytes long, but at most %d are allowed: choose a shorter one with %s",
			path, len(path), maxSocketPath, flag)
	}
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("create directory for socket %s: %w", path, err)
	}
	// The lock makes probing and binding atomic when two processes start together.
	unlock, err := lockDir(dir)
	if err != nil {
		return nil, fmt.Errorf("listen on socket %s: %w", path, err)
	}
	defer unlock()
	if err := removeStaleSocket(path, flag); err != nil {
		return nil, err
	}
	bound, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen on socket %s: %w", path, err)
	}
	bound.SetUnlinkOnClose(false)
	l := &Listener{UnixListener: bound, path: path}
	if err := os.Chmod(path, socketMode); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on socket %s: %w", path, err), l.Close())
	}
	if l.file, err = os.Lstat(path); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on socket %s: %w", path, err), l.Close())
	}
	return l, nil
}

// removeStaleSocket removes the socket at path if no process listens on it.
func removeStaleSocket(path, flag string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("listen on socket %s: %w", path, err)
	case info.Mode().Type() != fs.ModeSocket:
		return model.Errorf(model.Precondition, "%s exists and is not a socket: remove it, or choose another path with %s", path, flag)
	}
	conn, err := net.DialTimeout("unix", path, probeTimeout)
	switch {
	case err == nil:
		_ = conn.Close()
		fallthrough
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, os.ErrDeadlineExceeded):
		return model.Errorf(model.Precondition, "socket %s is in use by another process: stop it, or choose another path with %s", path, flag)
	case !errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("check whether socket %s is in use: %w", path, err)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove the stale socket %s: %w", path, err)
	}
	return nil
}

// lockDir takes an exclusive advisory lock on dir.
func lockDir(dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), d.Close())
	}
	return func() { _ = d.Close() }, nil // closing releases the lock
}

// Listener removes its socket file on Close, unless the file has been replaced.
type Listener struct {
	*net.UnixListener
	path string
	file os.FileInfo
	once sync.Once
	err  error
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() {
		if now, err := os.Lstat(l.path); err == nil && l.file != nil && os.SameFile(now, l.file) {
			l.err = os.Remove(l.path)
		}
		l.err = errors.Join(l.UnixListener.Close(), l.err)
	})
	return l.err
}
