package driver

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// Swapping --socket and --data must not delete any files.
func TestOnlyStaleSocketIsReplaced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "dear")
	if err := os.WriteFile(file, []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // it ends at once if it begins
	for _, socket := range []string{dir, file} {
		if err := Run(ctx, []string{"--socket", socket, "--data", t.TempDir(), "--node", "here"}, io.Discard); err == nil {
			t.Errorf("it listens on %s", socket)
		}
		if data, err := os.ReadFile(file); err != nil || string(data) != "data" {
			t.Fatalf("with --socket %s the file holds %q, %v", socket, data, err)
		}
	}
}
