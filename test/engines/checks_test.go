package engines

import (
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestDeployChecks runs slow and failing deploys of projects behind Traefik, each on one host.
func TestDeployChecks(t *testing.T) {
	t.Parallel()
	testscript.Run(t, params(t, must(filepath.Glob("testdata/checks/*.txtar"))))
}
