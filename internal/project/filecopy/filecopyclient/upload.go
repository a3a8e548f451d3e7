package filecopyclient

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/go-archive"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
)

// Source is a local file or folder that can be read whole.
type Source struct {
	info archive.CopyInfo
}

// FindSource examines a local path. With followLink, a symbolic link stands for its target.
func FindSource(local string, followLink bool) (Source, error) {
	abs, err := absolute(local)
	if err != nil {
		return Source{}, err
	}
	info, err := archive.CopyInfoSourcePath(abs, followLink)
	if err != nil {
		return Source{}, err
	}
	return Source{info}, checkReadable(info.Path)
}

// checkReadable opens every file and folder, because archive.TarResource only logs what it cannot read.
func checkReadable(root string) error {
	return filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name == root && entry.Type()&(fs.ModeSocket|fs.ModeNamedPipe) != 0 {
			return fmt.Errorf("%s is a pipe or a socket: give - to read a tar archive from standard input", name)
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		return file.Close()
	})
}

// Upload copies a local file or folder to the path. copyUIDGID is the engine's option of that name.
func (r Remote) Upload(ctx context.Context, source Source, copyUIDGID bool) error {
	open := func(files provided) (io.ReadCloser, error) {
		if err := files.checkSource(source, r.Path); err != nil {
			return nil, err
		}
		return archive.TarResource(source.info)
	}
	return r.upload(ctx, open, &skep.CopyUpload{SourceName: source.name(), SourceIsDirectory: source.info.IsDir, CopyUidGid: copyUIDGID})
}

// name returns the name of the first entry in the source's archive.
func (s Source) name() string {
	_, name := archive.SplitPathDirEntry(s.info.Path)
	return cmp.Or(s.info.RebaseName, name)
}

// UploadArchive unpacks a tar archive into the path, which must be a folder.
func (r Remote) UploadArchive(ctx context.Context, content io.Reader, copyUIDGID bool) error {
	open := func(files provided) (io.ReadCloser, error) { return files.guardArchive(content, r.Path) }
	return r.upload(ctx, open, &skep.CopyUpload{CopyUidGid: copyUIDGID})
}

func (r Remote) upload(ctx context.Context, open func(provided) (io.ReadCloser, error), options *skep.CopyUpload) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	operation := &skep.CopyOperation{Path: r.Path, Direction: &skep.CopyOperation_Upload{Upload: options}}
	session, err := nodelink.Copy(ctx, r.Client, &skep.CopyRequest{Task: r.Replica, Operation: operation})
	if err != nil {
		return err
	}
	list, stderr := io.Pipe()
	defer func() { _ = stderr.Close() }() // closing a pipe never fails
	feed := func() error {
		files, err := readProvided(list)
		if err != nil {
			return err
		}
		content, err := open(files)
		if err != nil {
			return err
		}
		defer content.Close()
		if err := session.Feed(fullReader{content}); err != nil {
			return fmt.Errorf("send the source: %w", err)
		}
		return nil
	}
	// Nothing can interrupt a read of standard input, so no one waits for this goroutine.
	go func() {
		if err := feed(); err != nil {
			cancel(err)
		}
	}()
	_, err = session.Wait(io.Discard, stderr)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// fullReader fills each buffer. A session limits the number of unacknowledged chunks, and a tar header would be one of its own.
type fullReader struct{ io.Reader }

func (r fullReader) Read(p []byte) (filled int, err error) {
	for filled < len(p) && err == nil {
		var n int
		n, err = r.Reader.Read(p[filled:])
		filled += n
	}
	return filled, err
}
