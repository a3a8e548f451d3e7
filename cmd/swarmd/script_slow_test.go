//go:build slow

package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

func TestSlowScripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/script/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	files = slices.DeleteFunc(files, func(file string) bool { return slices.Contains(quickScripts, file) })
	testscript.Run(t, scripts(t, files))
}

func TestRollouts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, scripts(t, []string{"testdata/rollout/no_request_lost.txtar"}))
}
