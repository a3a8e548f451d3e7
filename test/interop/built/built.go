package built

import (
	"os"
	"path/filepath"
	"testing"
)

// Root returns the root of the repository.
func Root(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "api", "types.proto")); err == nil {
			return dir
		}
	}
	t.Fatal("repository root not found: no parent directory contains api/types.proto")
	return ""
}

// Command returns the path of a Skep binary, such as "swarmd", in $SKEP_BIN or the repository's bin/.
func Command(t testing.TB, name string) string {
	t.Helper()
	dir := os.Getenv("SKEP_BIN")
	if dir == "" {
		dir = filepath.Join(Root(t), "bin")
	}
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run `make interop` at the root, which builds it first", err)
	}
	return path
}
