package taskcontainer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"time"

	"skep/internal/engine/nodelink"
)

const (
	// The number of chunks that are read ahead while a command runs, in addition when it may have
	// exited, and in all after it has. The engine and the pipes to it hold less than 2 MiB.
	aheadRunning, aheadInDoubt, aheadExited = 4, 64, 256
	// The engine discards output only if it still holds engineBuffer bytes enginePatience after the exit.
	engineBuffer, enginePatience = 1_000_000, 2 * time.Second
)

// readAhead buffers a command's output. Two seconds after a command exits, the engine discards the
// output that it has not passed on, and still reports success. So the rest is read at once on exit,
// however slow the session is.
type readAhead struct {
	chunks   chan []byte
	consumed chan struct{} // wakes fill
	extra    chan struct{} // each element allows one chunk beyond aheadRunning
	// safeUntil is the earliest time at which the engine could discard output.
	safeUntil atomic.Pointer[time.Time]
	rest      []byte

	// These are final when chunks is closed.
	err  error
	late int // the bytes that were read after safeUntil
}

func newReadAhead() *readAhead {
	r := &readAhead{
		chunks: make(chan []byte, aheadExited), consumed: make(chan struct{}, 1), extra: make(chan struct{}, aheadInDoubt),
	}
	r.notExited(time.Now())
	return r
}

// notExited records that the command had not exited at the given time.
func (r *readAhead) notExited(at time.Time) {
	until := at.Add(enginePatience)
	r.safeUntil.Store(&until)
}

// mayHaveExited makes room for all that the engine holds.
func (r *readAhead) mayHaveExited() {
	for range aheadInDoubt {
		select {
		case r.extra <- struct{}{}:
		default:
		}
	}
}

// mayBeIncomplete reports whether the output was read so late that the engine could have discarded
// some. It may be called once Read has returned io.EOF.
func (r *readAhead) mayBeIncomplete() bool { return r.late >= engineBuffer }

// fill reads source until it fails or ctx is done.
func (r *readAhead) fill(ctx context.Context, source io.Reader, exited <-chan struct{}) {
	defer close(r.chunks)
	buffer := make([]byte, nodelink.MaxChunk)
	var deadline *time.Time
	for r.err == nil {
		r.awaitRoom(exited)
		var n int
		if n, r.err = source.Read(buffer); errors.Is(r.err, syscall.ECONNRESET) {
			r.err = io.EOF // the engine closed the stream with input unread
		}
		if latest := r.safeUntil.Load(); latest != deadline {
			deadline, r.late = latest, 0
		}
		if time.Now().After(*deadline) {
			r.late += n
		}
		select {
		case r.chunks <- bytes.Clone(buffer[:n]):
		case <-ctx.Done():
			r.err = ctx.Err()
		}
	}
}

func (r *readAhead) awaitRoom(exited <-chan struct{}) {
	for len(r.chunks) >= aheadRunning {
		select {
		case <-r.consumed:
		case <-r.extra:
			return
		case <-exited:
			return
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
		case r.consumed <- struct{}{}:
		default:
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
