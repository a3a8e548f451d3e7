package shippedclient

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/images/shipped/layers"
	"skep/internal/sys/backoff"
)

// maxAttempts bounds how often an upload continues after a lost connection or a change of the leader.
const maxAttempts = 6

// Push ships one image.
type Push struct {
	Client      skep.ImagesClient
	Stack, Name string
	// Images has one image for each platform.
	Images    []*Image
	ForDeploy bool
	// BuiltOn is the ID of the node whose hand-built tag names the image, or "".
	BuiltOn string
	// Compress is for a manager on another machine.
	Compress bool
	// Progress is told how many bytes of the missing layers have been read.
	Progress func(layers int, done, all int64)
}

func (p *Push) configs() (configs [][]byte) {
	for _, image := range p.Images {
		configs = append(configs, image.Config)
	}
	return configs
}

// Find returns the reference of the image, or "" if the swarm does not have it. It uploads nothing.
func (p *Push) Find(ctx context.Context) (string, error) {
	found, err := p.Client.FindImage(ctx, &skep.FindImageRequest{Stack: p.Stack, Name: p.Name, Configs: p.configs()})
	return found.GetReference(), err
}

// Run uploads the missing layers and returns the reference of the image.
func (p *Push) Run(ctx context.Context) (string, error) {
	retry := backoff.Backoff{Initial: 500 * time.Millisecond, Max: 4 * time.Second}
	request := &skep.CommitImageRequest{Stack: p.Stack, Name: p.Name, Configs: p.configs(), ForDeploy: p.ForDeploy, BuiltOn: p.BuiltOn}
	for attempt := 1; ; attempt++ {
		r, err := p.Client.CommitImage(ctx, request)
		switch {
		case r.GetReference() != "":
			return r.Reference, nil
		case attempt > maxAttempts && err != nil:
			return "", err
		case attempt > maxAttempts:
			return "", errors.New("the upload was interrupted too often: run the command again to resume")
		case err == nil:
			err = p.upload(ctx, r.Missing)
		}
		if err != nil && (status.Code(err) != codes.Unavailable || retry.Wait(ctx) != nil) {
			return "", err
		}
	}
}

// layerFile is a temporary file that holds a layer, which may be compressed.
type layerFile struct {
	path string
	size int64
}

func (p *Push) upload(ctx context.Context, missing []string) error {
	w, err := newWorkspace(ctx)
	if err != nil {
		return err
	}
	defer w.remove(ctx)
	files := map[string]layerFile{}
	for i, image := range p.Images {
		needed := func() []string {
			return slices.DeleteFunc(slices.Clone(missing), func(digest string) bool {
				return !slices.Contains(image.layers, digest) || files[digest].path != ""
			})
		}
		maps.Copy(files, image.receive(ctx, w, needed()))
		if rest := needed(); len(rest) > 0 {
			if err := image.save(ctx, filepath.Join(w.dir, strconv.Itoa(i)), rest, files); err != nil {
				return err
			}
		}
	}
	var done, all int64
	for _, digest := range missing {
		if files[digest].path == "" {
			return fmt.Errorf("docker save did not write layer %.19s: pull or build the image again", digest)
		}
		all += files[digest].size
	}
	for _, digest := range missing {
		err := p.send(ctx, digest, files[digest].path, func(n int) {
			done += int64(n)
			p.Progress(len(missing), done, all)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Push) send(ctx context.Context, digest, file string, read func(int)) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	blob := bufio.NewReader(io.TeeReader(f, writerFunc(func(data []byte) (int, error) { read(len(data)); return len(data), nil })))
	content := io.NopCloser(blob)
	compressed := hasMagic(blob, gzipMagic) // managers accept no other compression
	if !compressed {
		if content, err = decompress(blob); err != nil {
			return err
		}
	}
	defer content.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := p.Client.UploadLayer(ctx)
	if err != nil {
		return err
	}
	chunks := bufio.NewWriterSize(writerFunc(func(data []byte) (int, error) {
		return len(data), stream.Send(&skep.UploadLayerRequest{
			Stack: p.Stack, Digest: digest, Gzip: compressed || p.Compress, Data: bytes.Clone(data),
		})
	}), layers.ChunkBytes)
	err = writeLayer(chunks, content, p.Compress && !compressed)
	respondedEarly := errors.Is(err, io.EOF)
	if err != nil && !respondedEarly {
		return err
	}
	_, err = stream.CloseAndRecv()
	return err
}

func writeLayer(chunks *bufio.Writer, content io.Reader, compress bool) error {
	if !compress {
		if _, err := io.Copy(chunks, content); err != nil {
			return err
		}
		return chunks.Flush()
	}
	w, _ := gzip.NewWriterLevel(chunks, gzip.BestSpeed) // the level is valid
	if _, err := io.Copy(w, content); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return chunks.Flush()
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
