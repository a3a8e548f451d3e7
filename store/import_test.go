package store_test

import (
	"bytes"
	"os/exec"
	"testing"
)

// maxImportedFunctions leaves some room for a new method of Table or a new kind.
const maxImportedFunctions = 300

func TestImportingTheStoreIsCheap(t *testing.T) {
	t.Parallel()
	build := exec.CommandContext(t.Context(), "go", "build", "-gcflags=-S", "./testdata/importer")
	build.Env = append(build.Environ(), "CGO_ENABLED=0") // as in make test, so that a run with -race finds the rest compiled
	assembly, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, assembly)
	}
	if functions := bytes.Count(assembly, []byte(" STEXT ")); functions == 0 || functions > maxImportedFunctions {
		t.Errorf("a package that imports the store compiles %d functions, want at most %d: "+
			"a generic type that its exported types can reach must have few methods (see ADR 7)", functions, maxImportedFunctions)
	}
}
