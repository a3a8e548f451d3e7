package engines

import (
	"bytes"
	"compress/gzip"
	"time"
)

// importLimit only ends an import that hangs. On a busy machine, that of PostgreSQL can take minutes.
const importLimit = 15 * time.Minute

// Import creates an image from a tar archive. Each change is a Dockerfile instruction.
func (e *Engine) Import(name string, layer []byte, changes ...string) error {
	// Docker 29 spends most of an import on compression, unless the layer is already in gzip format.
	var wrapped bytes.Buffer
	w, err := gzip.NewWriterLevel(&wrapped, gzip.NoCompression)
	if err != nil {
		return err
	}
	if _, err := w.Write(layer); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	args := []string{"import"}
	for _, change := range changes {
		args = append(args, "--change", change)
	}
	_, err = e.dockerWithin(importLimit, &wrapped, append(args, "-", name))
	return err
}
