package dockerapi

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
)

// jsonType has no charset parameter because the docker CLI compares the header literally.
const jsonType = "application/json"

const listBufferSize = 64 << 10

// newEncoder leaves HTML characters unescaped, since docker inspect prints responses verbatim.
// It writes no newlines: shell scripts expect a whole list on one line.
func newEncoder(w io.Writer) *json.Encoder {
	e := json.NewEncoder(newlineTrimmer{w})
	e.SetEscapeHTML(false)
	return e
}

type newlineTrimmer struct{ io.Writer }

func (w newlineTrimmer) Write(p []byte) (int, error) {
	if n, err := w.Writer.Write(bytes.TrimSuffix(p, []byte("\n"))); err != nil {
		return n, err
	}
	return len(p), nil
}

func marshal[T any](v T) (json.RawMessage, error) {
	var b bytes.Buffer
	err := newEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func writeJSON[T any](w http.ResponseWriter, code int, v T) error {
	body, err := marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", jsonType)
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // fails only if the client is gone
	return nil
}

// writeList converts and encodes one element at a time, so the response is never held in memory.
func writeList[T, D any](w http.ResponseWriter, items []T, toDocker func(T) D) {
	writeArray(w, items, func(out io.Writer, item T) error { return newEncoder(out).Encode(toDocker(item)) })
}

func writeArray[T any](w http.ResponseWriter, items []T, write func(io.Writer, T) error) {
	w.Header().Set("Content-Type", jsonType)
	out := bufio.NewWriterSize(w, listBufferSize)
	out.WriteByte('[')
	for i, item := range items {
		if i > 0 {
			out.WriteByte(',')
		}
		if write(out, item) != nil {
			return // the unterminated array tells the client
		}
	}
	out.WriteString("]\n")
	_ = out.Flush() // fails only if the client is gone
}

// noContent answers 204 unless err is set.
func noContent(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// verbatim is an object that is encoded exactly as it was decoded. It preserves the fields of
// engine responses that T lacks.
type verbatim[T any] struct {
	value T
	raw   json.RawMessage // nil if the value was not decoded
}

func (v *verbatim[T]) UnmarshalJSON(data []byte) error {
	v.raw = bytes.Clone(data)
	return json.Unmarshal(data, &v.value)
}

func (v verbatim[T]) MarshalJSON() ([]byte, error) {
	if v.raw != nil {
		return v.raw, nil
	}
	return marshal(v.value)
}
