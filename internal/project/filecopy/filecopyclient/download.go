package filecopyclient

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
)

// Remote is a path in the container of a replica.
type Remote struct {
	Client  skep.FileCopiesClient
	Replica *skep.TaskSelector
	Path    string
	// LeftOut gets each secret, config and sent file that a download omits.
	LeftOut func(path string)
}

// Download copies the path to a local one.
func (r Remote) Download(ctx context.Context, local string, options *skep.CopyDownload) error {
	d, err := findDestination(local)
	if err != nil {
		return err
	}
	return r.download(ctx, options, func(content io.Reader) error { return d.unpack(content, r.Path) })
}

// DownloadArchive writes the path to out as a tar archive.
func (r Remote) DownloadArchive(ctx context.Context, out io.Writer, options *skep.CopyDownload) error {
	return r.download(ctx, options, func(content io.Reader) error { return passArchive(content, out) })
}

// download passes the archive to consume, and then waits for the node to confirm its end.
func (r Remote) download(ctx context.Context, options *skep.CopyDownload, consume func(io.Reader) error) error {
	var receiver sync.WaitGroup
	defer receiver.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	operation := &skep.CopyOperation{Path: r.Path, Direction: &skep.CopyOperation_Download{Download: options}}
	session, err := nodelink.Copy(ctx, r.Client, &skep.CopyRequest{Task: r.Replica, Operation: operation})
	if err != nil {
		return err
	}
	content, received := io.Pipe()
	defer content.Close()
	list, stderr := io.Pipe()
	receiver.Go(func() {
		_, err := session.Wait(received, stderr)
		stderr.CloseWithError(err)
		received.CloseWithError(err)
	})
	files, err := readProvided(list)
	if err != nil {
		return err
	}
	filtered := files.leaveOut(content, r.Path, r.LeftOut)
	defer filtered.Close()
	err = consume(filtered)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the copy is incomplete, perhaps because a file shrank while Docker read it: %w", err)
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, io.MultiReader(filtered, content))
	return err
}

// passArchive copies an archive, and fails if it ends within a file. An engine reports no error once it has begun to send.
func passArchive(content io.Reader, out io.Writer) error {
	entries := tar.NewReader(io.TeeReader(content, out))
	for {
		_, err := entries.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(out, content)
			return err
		}
		if err != nil {
			return err
		}
	}
}
