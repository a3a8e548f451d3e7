package imageconfig

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
)

// layer returns a compressed archive. A name that ends in / is a folder, one that ends in @ a symbolic link, and a
// file has the content that follows a =.
func layer(t *testing.T, names string) io.ReadCloser {
	t.Helper()
	var data bytes.Buffer
	compressed := gzip.NewWriter(&data)
	w := tar.NewWriter(compressed)
	for name := range strings.FieldsSeq(names) {
		name, content, _ := strings.Cut(name, "=")
		header := &tar.Header{Name: name, Size: int64(len(content))}
		if link, isLink := strings.CutSuffix(name, "@"); isLink {
			header = &tar.Header{Name: link, Typeflag: tar.TypeSymlink, Linkname: "."}
		}
		if err := w.WriteHeader(header); err != nil {
			t.Fatal(err)
		}
		io.WriteString(w, content)
	}
	if w.Close() != nil || compressed.Close() != nil {
		t.Fatal("failed to write the layer")
	}
	return io.NopCloser(&data)
}

func TestWhichPathsHaveFiles(t *testing.T) {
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
		if got := slices.Sorted(maps.Keys(fingerprints(t, layers))); strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", layers, got, want)
		}
	}
}

// fingerprints returns those of /app/lib and /data in an image whose layers are separated by |.
func fingerprints(t *testing.T, layers string) map[string]string {
	t.Helper()
	each := strings.Split(layers, "|")
	got, err := Fingerprints([]string{"/app/lib", "/data"}, len(each), func(i int) (io.ReadCloser, error) { return layer(t, each[i]), nil })
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestAFingerprintFollowsOnlyTheFilesInItsPath(t *testing.T) {
	t.Parallel()
	first := fingerprints(t, "data/a=1 data/b=2")["/data"]
	for layers, same := range map[string]bool{
		"data/a=1 data/b=2":                     true,
		"data/b=2 app/lib/x | data/ data/a=1":   true,
		"data/a=0 data/b=2 | data/a=1":          true,
		"data/a=1 data/b=2 data/c | data/.wh.c": true,
		"data/a=1 data/b=3":                     false,
		"data/a=1 data/c=2":                     false,
		"data/a=1 data/b=2 data/link@":          false,
		"data/a=1 data/b=2 | data/.wh.b":        false,
	} {
		if got := fingerprints(t, layers)["/data"]; (got == first) != same {
			t.Errorf("%s: got %s after %s", layers, got, first)
		}
	}
}

func TestVolumesHasOnlyPathsThatCanBeMounted(t *testing.T) {
	t.Parallel()
	got := Volumes(Config{Volumes: map[string]struct{}{"/b/": {}, "/a": {}, "/b": {}, "/": {}, "relative": {}, "/{{.Task.ID}}": {}}})
	if !slices.Equal(got.Paths, []string{"/a", "/b"}) {
		t.Errorf("got %v", got)
	}
}
