package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"skep/internal/sys/vfs"
)

func TestReplaceFileDoesNotInheritTheModeOfALeftover(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(name+vfs.NewSuffix, []byte("an interrupted write"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := vfs.ReplaceFile(vfs.OS(), name, []byte("new")); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(name)
	if err != nil || info.Mode().Perm() != 0o600 || info.Size() != 3 {
		t.Errorf("got %v, %v", info, err)
	}
}
