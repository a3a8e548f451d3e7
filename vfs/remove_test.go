package vfs_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"testing"

	"skep/vfs"
)

func TestALargeFileThatIsRemovedStaysWholeForWhoStillHasIt(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, content := t.TempDir(), bytes.Repeat([]byte{1}, 3<<20)
	names := []string{dir + "/open", dir + "/linked", dir + "/nobody's"}
	for _, name := range names {
		must(os.WriteFile(name, content, 0o600))
	}
	open, err := os.Open(names[0])
	must(err)
	defer open.Close()
	must(os.Link(names[1], dir+"/backup"))
	for _, name := range names {
		must(vfs.OS().Remove(name))
		if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", name, err)
		}
	}
	if got, err := io.ReadAll(open); !bytes.Equal(got, content) {
		t.Errorf("who had it open reads %d of %d bytes: %v", len(got), len(content), err)
	}
	if got, err := os.ReadFile(dir + "/backup"); !bytes.Equal(got, content) {
		t.Errorf("its other name has %d of %d bytes: %v", len(got), len(content), err)
	}
}
