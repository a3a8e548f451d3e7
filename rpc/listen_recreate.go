package rpc

import (
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"
)

// socketCheckInterval is how often an idle listener checks that its socket file exists.
const socketCheckInterval = time.Second

// KeepLocal is like ListenLocal, but recreates the socket within a second if it is deleted,
// for example by a temporary file cleaner. Open connections are unaffected. Any other file
// that appears at path is left alone.
func KeepLocal(path string, log *slog.Logger) (net.Listener, error) {
	socket, err := ListenLocal(path)
	if err != nil {
		return nil, err
	}
	return &recreatingListener{path: path, log: log, socket: socket.(deadlineListener)}, nil
}

type recreatingListener struct {
	path    string
	log     *slog.Logger
	lastErr string // last logged error; used only by Accept

	mu       sync.Mutex
	socket   deadlineListener
	deadline time.Time // set by SetDeadline
	closed   bool
}

// Accept checks the socket file while it waits. It must not be called concurrently.
func (k *recreatingListener) Accept() (net.Conn, error) {
	for {
		conn, err := k.current().Accept()
		if !errors.Is(err, os.ErrDeadlineExceeded) || k.deadlinePassed() {
			return conn, err
		}
		k.recreateIfMissing()
	}
}

func (k *recreatingListener) recreateIfMissing() {
	if _, err := os.Lstat(k.path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	next, err := ListenLocal(k.path)
	if err != nil {
		if k.lastErr != err.Error() { // log each error once
			k.lastErr = err.Error()
			k.log.Error("failed to recreate deleted socket", slog.String("socket", k.path), slog.Any("error", err))
		}
		return
	}
	k.lastErr = ""
	k.log.Warn("recreated deleted socket", slog.String("socket", k.path))
	_ = k.replace(next.(deadlineListener)).Close()
}

// replace installs next and returns the listener to close.
func (k *recreatingListener) replace(next deadlineListener) deadlineListener {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return next
	}
	old := k.socket
	k.socket = next
	return old
}

// current returns the listener, with a deadline no later than the next check.
func (k *recreatingListener) current() net.Listener {
	k.mu.Lock()
	defer k.mu.Unlock()
	_ = k.arm() // Accept reports the error
	return k.socket
}

// arm sets the earlier of k.deadline and the next check as the deadline. k.mu must be held.
func (k *recreatingListener) arm() error {
	next := time.Now().Add(socketCheckInterval)
	if !k.deadline.IsZero() && k.deadline.Before(next) {
		next = k.deadline
	}
	return k.socket.SetDeadline(next)
}

func (k *recreatingListener) deadlinePassed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.deadline.IsZero() && !time.Now().Before(k.deadline)
}

func (k *recreatingListener) SetDeadline(t time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.deadline = t
	return k.arm()
}

func (k *recreatingListener) Addr() net.Addr { return &net.UnixAddr{Name: k.path, Net: "unix"} }

// Close closes the socket and removes its file.
func (k *recreatingListener) Close() error {
	k.mu.Lock()
	k.closed = true
	socket := k.socket
	k.mu.Unlock()
	return socket.Close()
}
