package archtest

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/cockroachdb/datadriven"
	"github.com/rogpeppe/go-internal/txtar"
)

// In each case the command names a rule, the input is a txtar archive, and the output lists the
// violations.
func TestRules(t *testing.T) {
	t.Parallel()
	checks := map[string]func(*Tree) []Violation{
		"docs": Docs, "names": Names, "servers": Servers, "machines": Machines,
		"imports": Imports, "inits": Inits, "variables": Variables, "sleeps": Sleeps, "faults": Faults, "claims": Claims,
		"statuses": SiteStatuses, "floors": Floors, "errorchains": ErrorChains, "remarks": Remarks,
		"messages": Messages, "roles": Roles, "folderdocs": FolderDocs,
		"paths": func(t *Tree) []Violation { return missingPaths(t, []string{"cli", "cli/exit.go", "internal/stack"}) },
	}
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			check, ok := checks[d.Cmd]
			if !ok {
				d.Fatalf(t, "unknown rule %q", d.Cmd)
			}
			files := fstest.MapFS{}
			for _, f := range txtar.Parse([]byte(d.Input)).Files {
				files[f.Name] = &fstest.MapFile{Data: f.Data}
			}
			tree, err := Load(files)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			var out strings.Builder
			for _, b := range check(tree) {
				fmt.Fprintf(&out, "%s: %s\n", b.Where, b.What)
			}
			if out.Len() == 0 {
				return "ok\n"
			}
			return out.String()
		})
	})
}
