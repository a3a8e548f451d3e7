package process

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
)

// maxPipeSize is the most that an unprivileged process can leave in a pipe.
const maxPipeSize = 1 << 20

// streams is a session's side of the standard streams of a process.
type streams struct {
	// stdin is nil without input. With a terminal, it is also the only element of outputs.
	stdin   *os.File
	outputs []*os.File
}

// open returns the other side, which the caller must close also after an error: a terminal if size is
// set, or else the pipes of standard output, standard error and, if requested, standard input.
func (s *streams) open(stdin bool, size *skep.TerminalSize) (theirs []*os.File, err error) {
	if size != nil {
		ours, terminal, err := openTerminal()
		if err != nil {
			return nil, err
		}
		s.stdin, s.outputs = ours, []*os.File{ours}
		s.Resize(size)
		return []*os.File{terminal}, nil
	}
	for range 2 {
		output, err := newPipe()
		if err != nil {
			return theirs, err
		}
		theirs, s.outputs = append(theirs, output.write), append(s.outputs, output.read)
	}
	if !stdin {
		return theirs, nil
	}
	input, err := newPipe()
	s.stdin = input.write
	return append(theirs, input.read), err
}

// openTerminal returns both ends of a new pseudoterminal.
func openTerminal() (ours, theirs *os.File, err error) {
	if ours, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		return nil, nil, err
	}
	var number uint32
	err = withDescriptor(ours, func(fd int) (err error) {
		number, err = unix.IoctlGetUint32(fd, unix.TIOCGPTN)
		return errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	})
	if err == nil {
		theirs, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil, nil, errors.Join(err, ours.Close())
	}
	return ours, theirs, nil
}

// withDescriptor calls use with the descriptor of f, which stays non-blocking.
func withDescriptor(f *os.File, use func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = use(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

func (s *streams) Resize(size *skep.TerminalSize) {
	window := &unix.Winsize{Row: uint16(size.GetRows()), Col: uint16(size.GetColumns())}
	_ = withDescriptor(s.outputs[0], func(fd int) error { return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, window) })
}

// copyOutputs copies all outputs to their ends.
func (s *streams) copyOutputs(stdout, stderr io.Writer) error {
	var copying errgroup.Group
	for n, w := range []io.Writer{stdout, stderr}[:len(s.outputs)] {
		copying.Go(func() error { return copyOutput(w, s.outputs[n]) })
	}
	return copying.Wait()
}

// copyOutput copies a stream to its end. After the read deadline it copies only what is buffered,
// which includes all that the command itself wrote.
func copyOutput(w io.Writer, output *os.File) error {
	buffer := make([]byte, nodelink.MaxChunk)
	for late := 0; late < maxPipeSize; {
		n, err := output.Read(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = withDescriptor(output, func(fd int) (err error) { n, err = unix.Read(fd, buffer); return err })
			late += n
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EIO): // a terminal ends with EIO
			return nil
		case err != nil || n == 0:
			return err
		}
		if _, err := w.Write(buffer[:n]); err != nil {
			return err
		}
	}
	return nil
}

func (s *streams) close() { closeAll(append([]*os.File{s.stdin}, s.outputs...)) }

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
