package shippedclient

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// save adds the files of the missing layers to files. Only the end of an archive says which entry is which layer,
// so the entries are written to files whose names begin with prefix.
func (i *Image) save(ctx context.Context, prefix string, missing []string, files map[string]layerFile) error {
	read := i.readFromDocker
	if i.openOnNode != nil {
		read = i.readFromNode
	}
	isHeld := func(name string) bool {
		digest := "sha256:" + path.Base(name)
		return slices.Contains(i.layers, digest) && !slices.Contains(missing, digest)
	}
	var entries map[string]layerFile
	err := read(ctx, func(archive io.Reader) (err error) {
		entries, err = unpack(archive, prefix, isHeld)
		return err
	})
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("no room for the image: %w: free some, or name another folder in $TMPDIR", err)
	}
	if err != nil {
		return fmt.Errorf("docker save: %w", err)
	}
	names, listed := layerNames(entries["manifest.json"].path)
	if !listed || len(names) != len(i.layers) {
		return fmt.Errorf("docker save wrote no manifest that matches image %.19s", i.ID)
	}
	for n, name := range names {
		if file, found := entries[name]; found { // a repeated layer is a link
			files[i.layers[n]] = file
		}
	}
	return nil
}

func (i *Image) readFromDocker(ctx context.Context, consume func(archive io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stderr bytes.Buffer
	c := dockerCommand(ctx, "image", "save", i.ID)
	c.Stderr, c.WaitDelay = &stderr, time.Second
	out, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	if err = consume(out); err != nil {
		cancel()
		_ = c.Wait() // it reports only the cancellation
	} else {
		err = c.Wait()
	}
	if err != nil && stderr.Len() > 0 {
		return fmt.Errorf("%w: %.300s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return err
}

func (i *Image) readFromNode(ctx context.Context, consume func(archive io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	archive, err := i.openOnNode(ctx)
	if err != nil {
		return err
	}
	return consume(archive)
}

func unpack(r io.Reader, prefix string, skip func(name string) bool) (map[string]layerFile, error) {
	entries := map[string]layerFile{}
	for n, archive := 0, tar.NewReader(r); ; n++ {
		header, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, r)
			return entries, err
		case err != nil:
			return nil, err
		case header.Typeflag != tar.TypeReg || skip(header.Name):
			continue
		}
		f, err := os.Create(prefix + "-" + strconv.Itoa(n))
		if err != nil {
			return nil, err
		}
		_, err = io.Copy(f, archive)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		entries[header.Name] = layerFile{f.Name(), header.Size}
	}
}

// layerNames returns the entries that an archive's manifest lists as the layers of its first image.
func layerNames(manifestFile string) (names []string, listed bool) {
	data, err := os.ReadFile(manifestFile)
	if err != nil {
		return nil, false
	}
	var manifests []struct{ Layers []string }
	if json.Unmarshal(data, &manifests) != nil || len(manifests) == 0 {
		return nil, false
	}
	return manifests[0].Layers, true
}
