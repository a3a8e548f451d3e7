package releasecheck

import (
	"strings"
	"testing"
)

// "make test-assumptions" takes its tests from this page, and would pass over one that has been renamed.
func TestAssumptionsNameExistingFilesAndTests(t *testing.T) {
	t.Parallel()
	page := read(t, root, "docs/contributing/assumptions.md")
	for _, file := range submatches("`([a-z]+/[\\w/]+\\.go)`", page) {
		read(t, root, file)
	}
	var sources strings.Builder
	for _, file := range testFiles(t) {
		sources.WriteString(file.text)
	}
	dirs := map[string]string{"TestScripts": "script", "TestPaired": "paired/*", "TestDeployChecks": "checks"}
	for _, name := range submatches("`(Test[\\w/-]+)`", page) {
		test, script, hasScript := strings.Cut(name, "/")
		if !strings.Contains(sources.String(), "\nfunc "+test+"(") {
			t.Errorf("the page names %s, which does not exist", test)
		}
		if hasScript {
			requireOneScript(t, dirs[test], script)
		}
	}
}
