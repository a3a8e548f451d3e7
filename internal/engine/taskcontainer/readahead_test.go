package taskcontainer

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"skep/internal/engine/nodelink"
)

func TestOutputIsTakenFromTheEngineOnExit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		want := bytes.Repeat([]byte("0123456"), 300_000)
		engine, exited, r := bytes.NewReader(want), make(chan struct{}), newReadAhead()
		go r.fill(t.Context(), engine, exited)
		synctest.Wait()
		if read := len(want) - engine.Len(); read != aheadRunning*nodelink.MaxChunk {
			t.Errorf("%d bytes were read ahead of a stalled session", read)
		}
		close(exited)
		synctest.Wait()
		if engine.Len() > 0 {
			t.Errorf("%d bytes are left for the engine to discard", engine.Len())
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d of %d bytes, error %v", len(got), len(want), err)
		}
	})
}

func TestOutputIsTakenFromASilentEngine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size = 20_000_000
		engine, r := bytes.NewReader(make([]byte, size)), newReadAhead()
		go r.fill(t.Context(), engine, nil)
		r.mayHaveExited()
		synctest.Wait()
		if read := size - engine.Len(); read != (aheadRunning+aheadInDoubt)*nodelink.MaxChunk {
			t.Errorf("%d bytes were read ahead of a stalled session", read)
		}
		if n, err := io.Copy(io.Discard, r); n != size || err != nil {
			t.Errorf("got %d bytes, error %v", n, err)
		}
	})
}

func TestOutputThatWasReadTooLateIsReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size       int
		delay      time.Duration
		incomplete bool
	}{
		"in time":                 {size: 2 * engineBuffer, delay: enginePatience - time.Millisecond},
		"late":                    {size: 2 * engineBuffer, delay: enginePatience + time.Millisecond, incomplete: true},
		"late, but none was held": {size: engineBuffer, delay: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				exited, r := make(chan struct{}), newReadAhead()
				go r.fill(t.Context(), bytes.NewReader(make([]byte, c.size)), exited)
				time.Sleep(time.Hour)
				r.notExited(time.Now())
				time.Sleep(c.delay)
				close(exited)
				synctest.Wait()
				time.Sleep(time.Hour) // the session may be as slow as it likes
				if _, err := io.Copy(io.Discard, r); err != nil || r.mayBeIncomplete() != c.incomplete {
					t.Errorf("error %v, incomplete %v", err, r.mayBeIncomplete())
				}
			})
		})
	}
}
