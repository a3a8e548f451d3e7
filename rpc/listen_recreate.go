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
const socketCheckInterval = 5 * time.Second

// KeepLocal is like ListenLocal, but recreates the socket within five seconds if it is deleted,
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
func (l *recreatingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.current().Accept()
		if !errors.Is(err, os.ErrDeadlineExceeded) || l.deadlinePassed() {
			return conn, err
		}
		l.recreateIfMissing()
	}
}

func (l *recreatingListener) recreateIfMissing() {
	if _, err := os.Lstat(l.path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	next, err := ListenLocal(l.path)
	if err != nil {
		if l.lastErr != err.Error() { // log each error once
			l.lastErr = err.Error()
			l.log.Error("failed to recreate deleted socket", slog.String("socket", l.path), slog.Any("error", err))
		}
		return
	}
	l.lastErr = ""
	l.log.Warn("recreated deleted socket", slog.String("socket", l.path))
	_ = l.replace(next.(deadlineListener)).Close()
}

// replace installs next and returns the listener to close.
func (l *recreatingListener) replace(next deadlineListener) deadlineListener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return next
	}
	old := l.socket
	l.socket = next
	return old
}

// current returns the listener, with a deadline no later than the next check.
func (l *recreatingListener) current() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.arm() // Accept reports the error
	return l.socket
}

// arm sets the earlier of l.deadline and the next check as the deadline. l.mu must be held.
func (l *recreatingListener) arm() error {
	next := time.Now().Add(socketCheckInterval)
	if !l.deadline.IsZero() && l.deadline.Before(next) {
		next = l.deadline
	}
	return l.socket.SetDeadline(next)
}

func (l *recreatingListener) deadlinePassed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.deadline.IsZero() && !time.Now().Before(l.deadline)
}

func (l *recreatingListener) SetDeadline(t time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deadline = t
	return l.arm()
}

func (l *recreatingListener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }

// Close closes the socket and removes its file.
func (l *recreatingListener) Close() error {
	l.mu.Lock()
	l.closed = true
	socket := l.socket
	l.mu.Unlock()
	return socket.Close()
}
