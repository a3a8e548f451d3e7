package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"skep/internal/sys/vfs"
)

// Release 0.13.0 was the first to store its number as the format, and the temporary folders.
func TestStoredFormatOfUpgradedStateFiles(t *testing.T) {
	t.Parallel()
	const stored = `{
  "format": 13,
  "managers": [
    "10.0.0.1:4242"
  ],
  "temporary_folders": [
    "/tmp/shop"
  ]
}
`
	dir := &stateDir{fs: vfs.OS(), path: t.TempDir()}
	if err := os.WriteFile(filepath.Join(dir.path, "state.json"), []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := dir.check(); err != nil {
		t.Fatal(err)
	}
	got, err := dir.load()
	if err != nil {
		t.Fatal(err)
	}
	if got.Format != 13 || !slices.Equal(got.TemporaryFolders, []string{"/tmp/shop"}) {
		t.Errorf("got %+v", got)
	}
}
