package keptfilesnode

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// This file makes one archive of the changes of a container, from the archives that its engine returns.

// manyEntries is the number of changes from which it is faster to read a whole directory than each of them. The engine
// mounts the container for every request.
const manyEntries = 32

// archiver writes each change once.
type archiver struct {
	*changes
	// open returns the engine's archive of a path.
	open    func(ctx context.Context, name string) (io.ReadCloser, error)
	out     *tar.Writer
	written map[string]bool
}

func (c *changes) writeArchive(ctx context.Context, open func(context.Context, string) (io.ReadCloser, error), w io.Writer) error {
	a := &archiver{changes: c, open: open, out: tar.NewWriter(w), written: map[string]bool{}}
	names := c.names()
	children, descendants := map[string]int{}, map[string]int{}
	for _, name := range names {
		children[path.Dir(name)]++
		for dir := path.Dir(name); dir != "/"; dir = path.Dir(dir) {
			descendants[dir]++
		}
	}
	for _, name := range names {
		if a.written[name] {
			continue
		}
		whole := children[name] > 1 && descendants[name] >= manyEntries && !c.hasBulkBelow(name)
		if err := a.add(ctx, name, whole); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
	}
	return a.out.Close()
}

// add writes the entry of a path and, if whole is set, the changes below it.
func (a *archiver) add(ctx context.Context, name string, whole bool) error {
	content, err := a.open(ctx, name)
	if err != nil {
		return err
	}
	defer content.Close()
	in := tar.NewReader(content)
	for isFirst := true; isFirst || whole; isFirst = false {
		header, err := in.Next()
		if errors.Is(err, io.EOF) && !isFirst {
			return nil
		}
		if err != nil {
			return err
		}
		if err := a.copyEntry(path.Dir(name), header, in); err != nil {
			return err
		}
	}
	return nil
}

// copyEntry writes an entry, whose names are relative to dir, if it is one of the changes.
func (a *archiver) copyEntry(dir string, header *tar.Header, content io.Reader) error {
	name := path.Join(dir, header.Name)
	listed, isChange := a.entries[name]
	if !isChange {
		return nil
	}
	if listed.Mode().IsRegular() && listed.Size() == 0 && header.Size > 0 {
		return nil // the engine has followed a link, and mounted a file there
	}
	if header.Typeflag == tar.TypeLink {
		target := path.Join(dir, header.Linkname)
		if !a.written[target] {
			return nil // a request for this path alone returns its content
		}
		header.Linkname = strings.TrimPrefix(target, "/")
	}
	header.Name, header.Format = strings.TrimPrefix(name, "/"), tar.FormatPAX
	if err := a.out.WriteHeader(header); err != nil {
		return err
	}
	a.written[name] = true
	_, err := io.Copy(a.out, content)
	return err
}

// copyArchive copies an archive from a stream that does not end with it.
func copyArchive(w io.Writer, r io.Reader) error {
	in := tar.NewReader(io.TeeReader(r, w))
	for {
		_, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
