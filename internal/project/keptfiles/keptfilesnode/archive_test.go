package keptfilesnode

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
)

// stoppedContainer has an upper directory, and answers for the archive API.
type stoppedContainer struct {
	*taskContainer
	t *testing.T
	// visible is what the container sees, including its image and mounts. The content "link to PATH" is a hard link.
	visible map[string]string
	// requests has the paths that were opened.
	requests []string
}

// newStoppedContainer takes the contents of files by path. A path with a final slash is a directory.
func newStoppedContainer(t *testing.T, upper, others map[string]string, mounts ...string) *stoppedContainer {
	inspected := &container.InspectResponse{HostConfig: &container.HostConfig{}}
	for _, target := range mounts {
		inspected.Mounts = append(inspected.Mounts, container.MountPoint{Destination: target})
	}
	c := &stoppedContainer{t: t, taskContainer: &taskContainer{InspectResponse: inspected, layer: layer(t.TempDir())}, visible: map[string]string{}}
	for name, content := range upper {
		if err := os.MkdirAll(filepath.Join(string(c.layer), path.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "/") {
			if err := os.WriteFile(filepath.Join(string(c.layer), name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			c.visible[name] = content
		}
	}
	for name, content := range others {
		c.visible[name] = content
	}
	return c
}

// open returns the archive of a path, with names that begin with its last element.
func (c *stoppedContainer) open(_ context.Context, name string) (io.ReadCloser, error) {
	c.requests = append(c.requests, name)
	relative := func(file string) string { return path.Base(name) + strings.TrimPrefix(file, name) }
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if _, isFile := c.visible[name]; !isFile {
		_ = w.WriteHeader(&tar.Header{Name: relative(name) + "/", Typeflag: tar.TypeDir})
	}
	var files []string
	for file := range c.visible {
		if file == name || strings.HasPrefix(file, name+"/") {
			files = append(files, file)
		}
	}
	slices.Sort(files)
	for _, file := range files {
		content := c.visible[file]
		if target, isLink := strings.CutPrefix(content, "link to "); isLink && slices.Contains(files, target) {
			_ = w.WriteHeader(&tar.Header{Name: relative(file), Typeflag: tar.TypeLink, Linkname: relative(target)})
			continue
		}
		_ = w.WriteHeader(&tar.Header{Name: relative(file), Size: int64(len(content))})
		_, _ = io.WriteString(w, content)
	}
	return io.NopCloser(&archive), w.Close()
}

// moved returns the files in the archive of a move, with their contents or the targets of their links.
func (c *stoppedContainer) moved(targets ...string) map[string]string {
	found, err := changesOf(c.t.Context(), c.taskContainer, targets)
	if err != nil {
		c.t.Fatal(err)
	}
	var sent, stored bytes.Buffer
	if err := found.writeArchive(c.t.Context(), c.open, &sent); err != nil {
		c.t.Fatal(err)
	}
	if err := copyArchive(&stored, io.MultiReader(&sent, strings.NewReader("the stream goes on"))); err != nil {
		c.t.Fatal(err)
	}
	files := map[string]string{}
	for in := tar.NewReader(&stored); ; {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			c.t.Fatal(err)
		}
		if content, _ := io.ReadAll(in); header.Typeflag != tar.TypeDir {
			files[header.Name] = string(content) + header.Linkname
		}
	}
}

func TestAMoveTakesOnlyTheContainersOwnFiles(t *testing.T) {
	t.Parallel()
	c := newStoppedContainer(t, map[string]string{
		"/app/key": "secret", "/app/.installed": "", "/app/data/row": "own", "/app/tmp/session": "1",
		"/tmp/a": "x", "/var/tmp/a": "x", "/run/pid": "x", "/var/log/a": "x", "/var/cache/a": "x", "/root/.cache/a": "x", "/app/__pycache__/a": "x",
		"/data/": "", "/etc/site.conf": "", "/etc/hosts": "", "/usr/sbin/docker-init": "", "/usr/lib/modules/": "", "/usr/share/UTC": "",
	}, map[string]string{
		"/app/main": "image", "/data/row": "volume", "/usr/share/UTC": "mounted through a link",
	}, "/data", "/lib/modules", "/etc/localtime")
	got := fmt.Sprint(c.moved("/etc/site.conf"))
	if want := "map[app/.installed: app/data/row:own app/key:secret app/tmp/session:1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if slices.Contains(c.requests, "/data") || slices.Contains(c.requests, "/usr/lib/modules") {
		t.Errorf("a mount was read: %q", c.requests)
	}
}

func TestManyChangesTakeFewRequests(t *testing.T) {
	t.Parallel()
	upper := map[string]string{"/srv/www/__pycache__/a": "cached", "/srv/www/b": "link to /srv/www/__pycache__/a", "/srv/www/c": "link to /srv/www/0"}
	for i := range 100 {
		upper[fmt.Sprint("/srv/www/", i)] = "page"
	}
	c := newStoppedContainer(t, upper, map[string]string{"/srv/www/unchanged": "image"}, "/srv/data")
	files := c.moved()
	if len(files) != 102 || files["srv/www/c"] != "srv/www/0" || files["srv/www/b"] != upper["/srv/www/b"] {
		t.Errorf("got %v", files)
	}
	if want := []string{"/srv", "/srv/www", "/srv/www/b"}; !slices.Equal(c.requests, want) {
		t.Errorf("got the requests %q, want %q", c.requests, want)
	}
}

func TestBytecodeCausesNoRequest(t *testing.T) {
	t.Parallel()
	upper := map[string]string{"/key": "secret"}
	for i := range 100 {
		upper[fmt.Sprintf("/usr/lib/python/%d/__pycache__/a", i)] = "cached"
	}
	c := newStoppedContainer(t, upper, nil)
	if files := c.moved(); len(files) != 1 || !slices.Equal(c.requests, []string{"/key"}) {
		t.Errorf("got %v, with the requests %q", files, c.requests)
	}
}

func TestDescriptionNamesTheLargestFiles(t *testing.T) {
	t.Parallel()
	c := newStoppedContainer(t, map[string]string{"/a/key": "12", "/b\xff": "12345", "/empty/": "", "/tmp/large": "1234567"}, nil)
	found, err := changesOf(t.Context(), c.taskContainer, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := found.describe("t"); got.Files != 2 || got.SizeBytes != 7 || !slices.Equal(got.Largest, []string{"/b?", "/a/key"}) {
		t.Errorf("got %v", got)
	}
}
