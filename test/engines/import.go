package engines

import (
	"bytes"
	"compress/gzip"
	"time"
)

// importLimit only ends an import or a pull that hangs. On a busy machine, that of PostgreSQL can take minutes.
const importLimit = 15 * time.Minute

// Import creates an image from a tar archive, as if it were built on the host. Each change is a Dockerfile instruction.
func (e *Engine) Import(name string, layer []byte, changes ...string) error {
	wrapped, err := wrapInGzip(layer)
	if err != nil {
		return err
	}
	args := []string{"import"}
	for _, change := range changes {
		args = append(args, "--change", change)
	}
	_, err = e.dockerWithin(importLimit, bytes.NewReader(wrapped), append(args, "-", name))
	return err
}

// wrapInGzip returns a layer in the format of gzip, without compressing it. Docker 29 would spend most of an import on that.
func wrapInGzip(layer []byte) ([]byte, error) {
	var wrapped bytes.Buffer
	w, err := gzip.NewWriterLevel(&wrapped, gzip.NoCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(layer); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return wrapped.Bytes(), nil
}
