package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skep/agent"
	"skep/agent/exec"
	"skep/agent/exec/process"
	"skep/internal/sys/vfs"
	"skep/rpc"
)

const dialTimeout = 5 * time.Second

// Machine abstracts the disk, the network and the executor, so that tests can run nodes
// in memory. Nil fields use the real machine.
type Machine struct {
	// FS holds the state directory.
	FS vfs.FS
	// Lock creates the named file and locks it until the result is closed. It fails if
	// another process holds the lock.
	Lock func(name string) (io.Closer, error)
	// ListenLocal listens on a unix socket and ListenRemote on "host:port". Both listeners
	// must implement SetDeadline; see rpc.Lend.
	ListenLocal, ListenRemote func(addr string) (net.Listener, error)
	// Dial opens a "tcp" or "unix" connection.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// MaxFiles is the number of file descriptors that the process may open.
	MaxFiles int
	// Executor overrides Config.Executor.
	Executor exec.Executor
	// Storage persists the agent's tasks. It defaults to a database in the state
	// directory.
	Storage agent.Storage
}

func (m Machine) withDefaults(log *slog.Logger) Machine {
	if m.FS == nil {
		m.FS = vfs.OS()
	}
	if m.Lock == nil {
		m.Lock = lockFile
	}
	if m.ListenLocal == nil {
		m.ListenLocal = func(path string) (net.Listener, error) { return rpc.KeepLocal(path, log) }
	}
	if m.ListenRemote == nil {
		m.ListenRemote = rpc.ListenRemote
	}
	if m.Dial == nil {
		m.Dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	if m.MaxFiles == 0 {
		m.MaxFiles = maxFiles()
	}
	return m
}

func (m Machine) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return m.Dial(ctx, "tcp", addr)
}

// maxFiles returns the process's limit on open files.
func maxFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// lockFile takes an exclusive lock on a file. The file is never removed, because
// another process may have just locked it.
func lockFile(name string) (io.Closer, error) {
	lock, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the state directory: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = lock.Close()
		return nil, fmt.Errorf("state directory %s is in use by another swarmd; stop that one, or give this one a --state-dir of its own", filepath.Dir(name))
	}
	return lock, nil
}

func (n *node) executor() (exec.Executor, error) {
	switch {
	case n.machine.Executor != nil:
		return n.machine.Executor, nil
	case n.cfg.Executor == executorNone:
		return noExecutor{n.cfg.Version}, nil
	}
	return process.New(process.Config{
		DefaultUser: n.cfg.DefaultTaskUser,
		Dir:         n.dir.join(tasksDir), Hostname: n.cfg.Hostname, Version: n.cfg.Version, Generic: n.cfg.Generic, Log: n.cfg.Log,
	})
}

// openTasks opens the agent's task database.
func (n *node) openTasks() (storage agent.Storage, close func() error, err error) {
	if n.machine.Storage != nil {
		return n.machine.Storage, func() error { return nil }, nil
	}
	if err := os.MkdirAll(n.dir.join(workerDir), 0o700); err != nil {
		return nil, nil, fmt.Errorf("create the agent's directory: %w", err)
	}
	db, err := agent.OpenBolt(filepath.Join(n.dir.join(workerDir), tasksFile))
	if err != nil {
		return nil, nil, err
	}
	return db, db.Close, nil
}
