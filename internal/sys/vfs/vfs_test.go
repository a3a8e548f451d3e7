package vfs_test

import (
	"errors"
	"testing"

	"go.uber.org/goleak"

	"skep/internal/sys/vfs"
	"skep/internal/sys/vfs/vfstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestOS(t *testing.T) {
	t.Parallel()
	vfstest.Run(t, func(t *testing.T) (vfs.FS, string) { return vfs.OS(), t.TempDir() })
}

func TestDirectFallsBackToBufferedIO(t *testing.T) {
	t.Parallel()
	name := t.TempDir() + "/a"
	f, err := vfs.OS().Create(name)
	if err != nil {
		t.Fatal(err)
	}
	f.Direct()
	_, err = f.WriteAt([]byte("no block"), 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	if got := string(vfstest.ReadFile(t, vfs.OS(), name)); got != "no block" {
		t.Errorf("got %q", got)
	}
}

func TestMem(t *testing.T) {
	t.Parallel()
	vfstest.Run(t, func(t *testing.T) (vfs.FS, string) {
		m := vfs.NewMem()
		if err := m.MkdirAll("dir", 0o700); err != nil {
			t.Fatal(err)
		}
		return m, "dir"
	})
}
