//go:build slow

package engines

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"
)

// TestAppsFromDumps restores real databases from dumps. Each script is joined from parts in testdata/dumps, and has the
// projects of TestApps.
func TestAppsFromDumps(t *testing.T) {
	t.Parallel()
	var paths []string
	for name, parts := range map[string][]string{
		"django": {"start", "django", "restore"}, "wordpress": {"start", "wordpress", "restore"},
		"faults": {"start", "faults"}, "recipes": {"start", "recipes"},
	} {
		script := &txtar.Archive{}
		for _, source := range []string{"apps/django", "apps/wordpress", "backup/shared"} {
			script.Files = append(script.Files, must(txtar.ParseFile("testdata/"+source+".txtar")).Files...)
		}
		for _, part := range parts {
			archive := must(txtar.ParseFile("testdata/dumps/" + part + ".txtar"))
			script.Comment = append(script.Comment, archive.Comment...)
			script.Files = append(script.Files, archive.Files...)
		}
		path := filepath.Join(t.TempDir(), name+".txtar")
		if err := os.WriteFile(path, txtar.Format(script), 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	testscript.Run(t, appParams(t, paths))
}
