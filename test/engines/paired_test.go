package engines

import (
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestPaired runs the scripts in which swarmd shares a host with an engine. Each feature has a folder,
// which is not part of a subtest's name.
func TestPaired(t *testing.T) {
	t.Parallel()
	testscript.Run(t, params(t, must(filepath.Glob("testdata/paired/*/*.txtar"))))
}
