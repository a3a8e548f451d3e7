package layers

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// WriteArchive writes some layers, given with their sizes, as a tar file in which each is named as on disk.
func (d *Dir) WriteArchive(w io.Writer, sizes map[string]uint64) error {
	archive := tar.NewWriter(w)
	for _, digest := range slices.Sorted(maps.Keys(sizes)) {
		header := &tar.Header{Name: strings.TrimPrefix(digest, algorithm), Mode: 0o600, Size: int64(sizes[digest])}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if err := d.Copy(archive, digest, 0); err != nil {
			return err
		}
	}
	return archive.Close()
}

// ReadArchive stores the layers of a file from WriteArchive.
func (d *Dir) ReadArchive(r io.Reader) error {
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			_, err = d.Put(algorithm+header.Name, archive, AtMost(uint64(header.Size)))
		}
		if err != nil {
			return fmt.Errorf("read the archive of layers: %w", err)
		}
	}
}
