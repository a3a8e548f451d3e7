package inputshim

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// minHolderFD is above the descriptors that scripts use for their own redirections.
const minHolderFD = 64

// durablePipe is the writing end of a command's input. It stays open if the shim is killed: the kernel closes the files of
// process 1 before it kills the rest of the container, which would be time enough to act on an incomplete input.
// So a copy waits as a message in the socket holder, which the command inherits.
type durablePipe struct {
	*os.File
	holder int
}

func keepOpen(pipe *os.File) (durablePipe, error) {
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return durablePipe{}, err
	}
	defer func() { _ = errors.Join(unix.Close(sockets[0]), unix.Close(sockets[1])) }()
	if err := unix.Sendmsg(sockets[0], []byte{0}, unix.UnixRights(int(pipe.Fd())), nil, 0); err != nil {
		return durablePipe{}, err
	}
	holder, err := unix.FcntlInt(uintptr(sockets[1]), unix.F_DUPFD, minHolderFD)
	return durablePipe{pipe, holder}, err
}

// Close ends the input. Reading the message without room for its descriptor closes that.
func (p durablePipe) Close() error {
	_, err := unix.Read(p.holder, make([]byte, 1))
	return errors.Join(err, unix.Close(p.holder), p.File.Close())
}
