package declared

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"slices"
	"strings"
	"testing"
)

// layer returns a compressed archive. A name that ends in / is a folder, one that ends in @ a symbolic link, and a
// hidden file is empty.
func layer(t *testing.T, names string) io.ReadCloser {
	t.Helper()
	var data bytes.Buffer
	compressed := gzip.NewWriter(&data)
	w := tar.NewWriter(compressed)
	for name := range strings.FieldsSeq(names) {
		header := &tar.Header{Name: name}
		if link, isLink := strings.CutSuffix(name, "@"); isLink {
			header = &tar.Header{Name: link, Typeflag: tar.TypeSymlink, Linkname: "."}
		}
		if err := w.WriteHeader(header); err != nil {
			t.Fatal(err)
		}
	}
	if w.Close() != nil || compressed.Close() != nil {
		t.Fatal("failed to write the layer")
	}
	return io.NopCloser(&data)
}

func TestInLayers(t *testing.T) {
	t.Parallel()
	for layers, want := range map[string]string{
		"data/ data/empty/ database/x":        "",
		"data/link@ data/.keep":               "",
		"./data/x app/lib/a/b":                "/app/lib /data",
		"data/x | bin/sh":                     "/data",
		"data/x | data/.wh.x":                 "",
		"data/x data/y | data/.wh.x":          "/data",
		"app/lib/x | .wh.app":                 "",
		"data/x | data/.wh..wh..opq":          "",
		"data/x | data/.wh..wh..opq data/new": "/data",
		"data/x | .wh.data | data/x":          "/data",
	} {
		each := strings.Split(layers, "|")
		got, err := InLayers([]string{"/app/lib", "/data"}, len(each), func(i int) (io.ReadCloser, error) { return layer(t, each[i]), nil })
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q and %v, want %q", layers, got, err, want)
		}
	}
}

func TestVolumesExaminesOnlyUnmountedPaths(t *testing.T) {
	t.Parallel()
	got := Volumes(Config{Volumes: map[string]struct{}{"/b/": {}, "/a": {}, "/b": {}, "/": {}, "relative": {}, "/{{.Task.ID}}": {}}}, []string{"/a"}, slices.Clone)
	if !slices.Equal(got.Paths, []string{"/a", "/b"}) || !slices.Equal(got.WithFiles, []string{"/b"}) {
		t.Errorf("got %v", got)
	}
}
