package ipv6relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"skep/internal/sys/version"
)

const keepInterval = 2 * time.Second

// Supervisor keeps a relay of this release running. All exported fields are required.
type Supervisor struct {
	// File is the path of the relay's file.
	File string
	// Socket is the absolute path of the engine's socket.
	Socket string
	Log    *slog.Logger

	// stop ends what Start began, and waits for it.
	stop func()
	// children holds the process IDs of the relays that this process has yet to reap.
	children []int
}

// Start keeps the relay running until Stop or Remove.
func (s *Supervisor) Start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

// Stop leaves the relay to itself.
func (s *Supervisor) Stop() { s.stop() }

// Remove ends the relay, and deletes its table. It must follow Start.
func (s *Supervisor) Remove(ctx context.Context) error {
	s.stop()
	if err := os.Remove(s.File); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return new(table).remove(ctx) // the relay may be dead
}

func (s *Supervisor) run(ctx context.Context) {
	logged := ""
	for {
		problem, err := s.keep()
		if err != nil {
			problem = "start the relay: " + err.Error()
		}
		if problem != "" && problem != logged {
			s.Log.WarnContext(ctx, "IPv6 visitors may be refused, or appear with a private address", slog.String("error", problem))
		}
		logged = problem
		select {
		case <-ctx.Done():
			return
		case <-time.After(keepInterval):
		}
	}
}

// keep starts a relay, unless one already runs for this version, engine socket and network namespace. It returns the
// problem that the running relay has written to its file.
func (s *Supervisor) keep() (problem string, _ error) {
	s.children = slices.DeleteFunc(s.children, func(pid int) bool {
		reaped, _ := syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // -1 if it is gone already
		return reaped != 0
	})
	network, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return "", err
	}
	identity := fmt.Sprintf("%s %q %s", version.String(), s.Socket, network)
	content, isHeld := readLocked(s.File)
	running, problem, _ := strings.Cut(content, "\n")
	isOwnChild := len(s.children) > 0 // its file is empty if the disk was full
	if isHeld && (running == identity || isOwnChild) {
		return problem, nil
	}
	return "", s.start(identity)
}

// readLocked returns the content of the relay's file, if a relay holds it.
func readLocked(path string) (_ string, isHeld bool) {
	file, err := os.Open(path)
	if err != nil {
		return "", false
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return "", false
	}
	content, _ := io.ReadAll(file) // an unreadable file is replaced
	return string(content), true
}

// start starts a relay with a new file, whose first line is identity. The relay inherits the lock on the file.
func (s *Supervisor) start(identity string) error {
	path, err := filepath.Abs(s.File)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path+".new", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("lock %s: %w", file.Name(), err)
	}
	_, _ = file.WriteString(identity + "\n") // the relay must also start on a full disk
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	relay := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{processName, s.Socket, path}, Dir: "/", Env: []string{"PATH=" + os.Getenv("PATH")},
		ExtraFiles: []*os.File{file}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := relay.Start(); err != nil {
		return err
	}
	s.children = append(s.children, relay.Process.Pid)
	return relay.Process.Release()
}
