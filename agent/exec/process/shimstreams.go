package process

import (
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"skep/internal/engine/inputshim"
)

// openStreams returns the descriptors of the task's standard streams, which the caller must close.
func (sh *shim) openStreams() ([]int, error) {
	session := reportFD + 1 + sh.config.Reserved // the first of an attached session's descriptors
	streams := sh.config.Streams
	if streams.Terminal {
		unix.CloseOnExec(session)
		return []int{session}, nil
	}
	stdin, err := sh.openInput(session + 2)
	if err != nil {
		return nil, err
	}
	fds := []int{stdin}
	for n, stream := range []string{stdout, stderr} {
		read, write, err := pipe()
		if err != nil {
			return fds, fmt.Errorf("make a pipe: %w", err)
		}
		fds, sh.pipe = append(fds, write), append(sh.pipe, read)
		if !streams.Attached {
			sh.copy.Go(func() { sh.logs.copy(stream, read) })
			continue
		}
		both := tee{logs: sh.logs, stream: stream, session: inherited(session + n)}
		sh.copy.Go(func() { _ = copyOutput(both, read) }) // tee never fails
	}
	return fds, nil
}

// openInput returns the task's standard input: /dev/null, or a pipe that is fed from the descriptor
// frames. If those are cut off, the task is killed before its input is closed.
func (sh *shim) openInput(frames int) (int, error) {
	if !sh.config.Streams.Input {
		return unix.Open(os.DevNull, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	}
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		return 0, fmt.Errorf("make a pipe: %w", err)
	}
	sh.input = os.NewFile(uintptr(fds[1]), "input")
	from := inherited(frames)
	go func() { // nothing interrupts it but the exit of the shim
		if inputshim.Feed(sh.input, from) != nil {
			_ = unix.Kill(os.Getpid(), signalKill)
		}
	}()
	return fds[0], nil
}

func inherited(fd int) *os.File {
	unix.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "session")
}

// tee writes a stream to the log and to a session. The task runs on if the session is lost.
type tee struct {
	logs    *logWriter
	stream  string
	session *os.File
}

func (t tee) Write(data []byte) (int, error) {
	for part := range slices.Chunk(data, chunk) {
		t.logs.write(t.stream, time.Now(), part)
	}
	_, _ = t.session.Write(data)
	return len(data), nil
}
