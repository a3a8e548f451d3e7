package shippedclient

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/project/compose"
)

// fakeDocker makes a shell script the docker program, and returns its folder.
func fakeDocker(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "docker"), []byte("#!/bin/sh\ncd \"${0%/*}\"\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("TMPDIR", dir)
	return dir
}

func TestBuildIgnoresTheDefaultPlatform(t *testing.T) {
	t.Setenv("DOCKER_DEFAULT_PLATFORM", "linux/amd64")
	fakeDocker(t, `case $* in
version*) echo linux/arm64 ;;
'buildx build'*) basename "${DOCKER_DEFAULT_PLATFORM:-linux/arm64}" >built ;;
'image inspect'*) printf '[{"Os": "linux", "Architecture": "%s"}]' "$(cat built)" ;;
esac`)
	builder, err := NewBuilder(t.Context(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer builder.Close(t.Context())
	if _, err := builder.Build(t.Context(), &compose.Build{}, "linux/arm64"); err != nil {
		t.Error(err)
	}
}

func TestQuietBuildShowsOnlyAFailure(t *testing.T) {
	fakeDocker(t, `case $* in
version*) echo linux/amd64 ;;
'buildx build'*broken) echo failed step; exit 1 ;;
'buildx build'*) echo cached step ;;
'image inspect'*) echo '[{"Os": "linux", "Architecture": "amd64"}]' ;;
esac`)
	var out bytes.Buffer
	builder, err := NewBuilder(t.Context(), &out)
	if err != nil {
		t.Fatal(err)
	}
	defer builder.Close(t.Context())
	if _, err := builder.BuildQuietly(t.Context(), &compose.Build{}, "linux/amd64"); err != nil {
		t.Error(err)
	}
	if _, err := builder.BuildQuietly(t.Context(), &compose.Build{Context: "broken"}, "linux/amd64"); err == nil || out.String() != "failed step\n" {
		t.Errorf("got %v and %q, want only the failure", err, &out)
	}
}

// layerSink is a manager that keeps one upload.
type layerSink struct {
	skep.ImagesClient
	grpc.ClientStream
	data bytes.Buffer
	gzip bool
}

func (s *layerSink) UploadLayer(context.Context, ...grpc.CallOption) (skep.Images_UploadLayerClient, error) {
	return s, nil
}

func (s *layerSink) Send(r *skep.UploadLayerRequest) error {
	s.gzip = r.Gzip
	s.data.Write(r.Data)
	return nil
}

func (*layerSink) CloseAndRecv() (*skep.UploadLayerResponse, error) {
	return &skep.UploadLayerResponse{}, nil
}

func TestZstdLayerIsShipped(t *testing.T) {
	content := bytes.Repeat([]byte("layer"), 200_000)
	encoder, _ := zstd.NewWriter(nil)
	blob, layers := encoder.EncodeAll(content, nil), []string{digest.FromBytes(content).String()}
	if pushed, err := uncompressedDigest(bytes.NewReader(blob)); pushed != layers[0] {
		t.Errorf("the registry takes the blob for %s: %v", pushed, err)
	}

	var saved bytes.Buffer
	archive := tar.NewWriter(&saved)
	for name, data := range map[string][]byte{"blob": blob, "manifest.json": []byte(`[{"Layers": ["blob"]}]`)} {
		archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))})
		archive.Write(data)
	}
	archive.Close()
	os.WriteFile(filepath.Join(fakeDocker(t, "cat saved"), "saved"), saved.Bytes(), 0o600)
	for _, remote := range []bool{false, true} {
		sink := &layerSink{}
		p := &Push{Client: sink, Images: []*Image{{layers: layers}}, Compress: remote, Progress: func(int, int64, int64) {}}
		err := p.upload(t.Context(), layers)
		var received io.Reader = &sink.data
		if err == nil && sink.gzip {
			received, err = gzip.NewReader(received)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(received); !bytes.Equal(got, content) {
			t.Errorf("remote %t: the manager got %d other bytes: %v", remote, len(got), err)
		}
	}
}
