package imagehistory

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// Release 0.13.0 was the first to store this file.
func TestStoredFormatOfTheCopyOfImageUses(t *testing.T) {
	t.Parallel()
	const stored = `[{"service":"db","repository":"postgres","digests":["b"],"sources":["rows"],"since":"1970-01-01T00:00:20Z"},{"project":"shop","restored":true,"tag":"db:1","digests":["a"],"sources":["data"],"since":"1970-01-01T00:00:10Z","saved_at":"1970-01-01T00:00:05Z"}]`
	want := Uses{
		{Service: "db", Repository: "postgres", Digests: []string{"b"}, Sources: []string{"rows"}, Since: atSecond(20)},
		{Project: "shop", Restored: true, Tag: "db:1", Digests: []string{"a"}, Sources: []string{"data"}, Since: atSecond(10), SavedAt: atSecond(5)},
	}
	dataDir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dataDir, "skep-images"), []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	var got Uses
	recorderOf(&got).adoptCopy(t.Context(), dataDir)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
