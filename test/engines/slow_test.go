//go:build slow

package engines

import (
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestSlow runs the scripts that take minutes each. Run it with make test-engines-slow.
func TestSlow(t *testing.T) {
	testscript.Run(t, params(t, must(filepath.Glob("testdata/slow/*.txtar"))))
}
