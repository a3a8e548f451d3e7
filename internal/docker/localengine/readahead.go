package localengine

import (
	"bytes"
	"context"
	"errors"
	"io"
	"syscall"

	"skep/internal/tunnel"
)

// The number of chunks that are read ahead while a command runs, and after it has exited. The engine
// and the pipes to it hold less than 2 MiB.
const aheadRunning, aheadExited = 4, 256

// readAhead buffers a command's output. Two seconds after a command exits, the engine discards the
// output that it has not passed on, and still reports success. So the rest is read at once on exit,
// however slow the session is.
type readAhead struct {
	chunks chan []byte
	slots  chan struct{} // limits len(chunks) while the command runs
	err    error         // set before chunks is closed
	rest   []byte
}

func newReadAhead() *readAhead {
	return &readAhead{chunks: make(chan []byte, aheadExited), slots: make(chan struct{}, aheadRunning)}
}

// fill reads source until it fails or ctx is done.
func (r *readAhead) fill(ctx context.Context, source io.Reader, exited <-chan struct{}) {
	defer close(r.chunks)
	buffer := make([]byte, tunnel.MaxChunk)
	for r.err == nil {
		select {
		case r.slots <- struct{}{}:
		case <-exited:
		}
		var n int
		if n, r.err = source.Read(buffer); errors.Is(r.err, syscall.ECONNRESET) {
			r.err = io.EOF // the engine closed the stream with input unread
		}
		select {
		case r.chunks <- bytes.Clone(buffer[:n]):
		case <-ctx.Done():
			r.err = ctx.Err()
		}
	}
}

func (r *readAhead) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		var open bool
		if r.rest, open = <-r.chunks; !open {
			return 0, r.err
		}
		select {
		case <-r.slots:
		default:
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
