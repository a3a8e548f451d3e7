package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pidfd refers to a process regardless of PID reuse. Waiting on it does not block a thread.
type pidfd struct {
	file *os.File
	conn syscall.RawConn
}

var errGone = errors.New("the process is gone")

// openPidfd returns errGone if the process no longer exists. After other errors its state is
// unknown.
func openPidfd(id identity) (*pidfd, error) {
	fd, err := unix.PidfdOpen(id.Pid, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) && id.Pid <= 0 {
		return nil, errGone
	}
	if err != nil {
		return nil, fmt.Errorf("open process %d: %w", id.Pid, err)
	}
	file := os.NewFile(uintptr(fd), "pidfd")
	// A different start time means that the PID was reused.
	switch s, err := readStat(id.Pid); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ESRCH), err == nil && s.start != id.Start:
		_ = file.Close()
		return nil, errGone
	case err != nil:
		_ = file.Close()
		return nil, fmt.Errorf("open process %d: %w", id.Pid, err)
	}
	conn, err := file.SyscallConn()
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("open process %d: %w", id.Pid, err)
	}
	return &pidfd{file: file, conn: conn}, nil
}

// wait returns true when the process has exited, and false after interrupt.
func (p *pidfd) wait() bool {
	return p.conn.Read(func(fd uintptr) bool { return exited(int(fd)) }) == nil
}

// waitUntil is wait with a deadline.
func (p *pidfd) waitUntil(deadline time.Time) bool {
	return p.file.SetReadDeadline(deadline) == nil && p.wait()
}

// exited reports whether the process of a pidfd has exited.
func exited(fd int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return n > 0
		}
	}
}

// interrupt makes current and future calls to wait return.
func (p *pidfd) interrupt() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }

// signal sends a signal. It returns nil if the process has exited.
func (p *pidfd) signal(signal syscall.Signal) error {
	var err error
	control := p.conn.Control(func(fd uintptr) {
		err = unix.PidfdSendSignal(int(fd), signal, nil, 0)
	})
	if err = errors.Join(control, err); errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}

func (p *pidfd) close() { _ = p.file.Close() }
