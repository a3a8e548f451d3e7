package localengine

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"skep/internal/tunnel"
)

func TestOutputIsTakenFromTheEngineOnExit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		want := bytes.Repeat([]byte("0123456"), 300_000)
		engine, exited, r := bytes.NewReader(want), make(chan struct{}), newReadAhead()
		go r.fill(t.Context(), engine, exited)
		synctest.Wait()
		if read := len(want) - engine.Len(); read != aheadRunning*tunnel.MaxChunk {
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
