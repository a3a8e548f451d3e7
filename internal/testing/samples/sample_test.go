package samples

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"skep/api"
	"skep/ca"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
)

// A sample is the content of one archive in testdata.
type sample struct {
	// files has the regular files by their paths.
	files map[string][]byte
	// made is when the release's manager had stopped. Tests set their clocks to it, since certificates expire.
	made time.Time
	// objects is what that manager's API showed last.
	objects *api.StoreSnapshot
	// unlockKey is zero without autolock.
	unlockKey ca.UnlockKey
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// releases returns the versions that have a sample.
func releases(t *testing.T) (versions []string) {
	for _, archive := range must(filepath.Glob("testdata/*.tar.gz"))(t) {
		versions = append(versions, strings.TrimSuffix(filepath.Base(archive), ".tar.gz"))
	}
	return versions
}

func load(t *testing.T, release string) sample {
	t.Helper()
	s := sample{files: readArchive(t, "testdata/"+release+".tar.gz"), objects: &api.StoreSnapshot{}}
	s.made = must(time.Parse(time.RFC3339, s.text("time")))(t)
	if err := prototext.Unmarshal(s.files["objects.txtpb"], s.objects); err != nil {
		t.Fatalf("a message or field that release %s stores has been removed or renamed: %v", release, err)
	}
	if key := s.text("unlock.key"); key != "" {
		s.unlockKey = must(ca.ParseUnlockKey(key))(t)
	}
	return s
}

func readArchive(t *testing.T, name string) map[string][]byte {
	file := must(os.Open(name))(t)
	defer file.Close()
	archive := tar.NewReader(must(gzip.NewReader(file))(t))
	files := map[string][]byte{}
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		check(t, err)
		if header.Typeflag == tar.TypeReg {
			files[path.Clean(header.Name)] = must(io.ReadAll(archive))(t)
		}
	}
}

func (s sample) text(name string) string { return strings.TrimSpace(string(s.files[name])) }

// extract copies a folder of the sample to target.
func (s sample) extract(t *testing.T, folder string, disk vfs.FS, target string) {
	t.Helper()
	for name, data := range s.files {
		inside, found := strings.CutPrefix(name, folder+"/")
		if !found {
			continue
		}
		check(t, vfs.MakeDir(disk, path.Join(target, path.Dir(inside))))
		file := must(disk.Create(path.Join(target, inside)))(t)
		must(file.Write(data))(t)
		check(t, file.Close())
	}
}

// disk returns a simulated disk with the sample's state directory.
func (s sample) disk(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	s.extract(t, "state", disk, testcluster.StateDir)
	return disk
}
