package vfs_test

import (
	"bytes"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"skep/vfs"
)

func TestALargeFileIsGivenBackInPiecesUnlessSomebodyStillHasIt(t *testing.T) {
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
	release := vfs.Hold(vfs.OS(), dir)
	for _, name := range names {
		must(vfs.OS().Remove(name))
	}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		release(t.Context())
		if took := time.Since(began); took != 20*time.Millisecond {
			t.Errorf("it took %s, want the two rests between the three pieces of one file", took)
		}
	})
	if got, err := io.ReadAll(open); !bytes.Equal(got, content) {
		t.Errorf("who had it open reads %d of %d bytes: %v", len(got), len(content), err)
	}
	if got, err := os.ReadFile(dir + "/backup"); !bytes.Equal(got, content) {
		t.Errorf("its other name has %d of %d bytes: %v", len(got), len(content), err)
	}
}
