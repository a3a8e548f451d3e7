package inputshim

import (
	"bytes"
	"errors"
	"testing"
)

type input struct {
	bytes.Buffer
	closed bool
}

func (i *input) Close() error { i.closed = true; return nil }

func TestOnlyCompleteInputIsClosed(t *testing.T) {
	t.Parallel()
	var frames bytes.Buffer
	w := Writer{To: &frames}
	for _, part := range []string{"one", "", "\x00\x00\x00\x00"} {
		w.Write([]byte(part))
	}
	w.End()
	for size := range frames.Len() {
		var got input
		if err := Feed(&got, bytes.NewReader(frames.Bytes()[:size])); !errors.Is(err, ErrCutOff) || got.closed {
			t.Errorf("after %d bytes: error %v, closed %v", size, err, got.closed)
		}
	}
	var got input
	if err := Feed(&got, &frames); err != nil || !got.closed || got.String() != "one\x00\x00\x00\x00" {
		t.Errorf("got %q, error %v, closed %v", got.String(), err, got.closed)
	}
}
