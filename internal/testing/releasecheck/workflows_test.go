package releasecheck

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestWorkflowsCanBuildAndPublishARelease(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join(root, ".github", "workflows", "*"))
	if err != nil {
		t.Fatal(err)
	}
	publishes := false
	for _, file := range files {
		text := read(t, file)
		publishes = publishes || len(submatches(`gh release create .*(--draft) .* dist/\*$`, text)) > 0
		installed := submatches(`go-version: "(.*)"`, text)
		for _, module := range filesEndingIn(t, "go.mod") {
			series := submatches(`^go (\d+\.\d+)`, read(t, root, module))
			if !slices.Equal(installed, series) || !strings.Contains(text, "check-latest: true") {
				t.Errorf("%s does not install the newest Go %s, which %s needs", file, series, module)
			}
		}
	}
	if !publishes {
		t.Error("no workflow puts dist/ into a draft release")
	}
}
