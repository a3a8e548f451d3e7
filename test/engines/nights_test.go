//go:build slow

package engines

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// heldVisitTimeout is longer than an automatic update holds a request.
const heldVisitTimeout = 4 * time.Minute

// TestNights takes an application through six nights of automatic updates. Its Postgres is saved once as files, and once
// as a dump, together with a volume of uploads.
func TestNights(t *testing.T) {
	t.Parallel()
	snapshot := nightScript(t, "snapshot", "six", "FILES=compose.yaml")
	dump := nightScript(t, "dump", "six", "FILES=compose.yaml:uploads.yaml:dump.yaml")
	testscript.Run(t, nightParams(t, snapshot, dump))
}

// nightScript puts a script of testdata/nights between the start and the files that they share, and returns its path.
func nightScript(t *testing.T, name, part, variables string) string {
	read := func(name string) []byte { return must(os.ReadFile("testdata/nights/" + name + ".txtar")) }
	script := slices.Concat([]byte("env "+variables+"\n"), read("start"), read(part), read("files"))
	path := filepath.Join(t.TempDir(), name+".txtar")
	if err := os.WriteFile(path, script, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func nightParams(t *testing.T, paths ...string) testscript.Params {
	p := appParams(t, paths)
	p.Cmds["post-notes"] = postNotes
	return p
}

// postNotes implements "post-notes VERSION", which starts an author who only posts, and gets the version as the answer.
// One who first loaded the page would never write to a version whose page fails.
func postNotes(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: post-notes VERSION")
	}
	a := newAuthor(ts, "", heldVisitTimeout)
	a.browse = a.post
	a.start(ts, appPace)
	site := ts.Value(appSiteKey{}).(*appSite)
	site.author, site.visitor, site.version = a, a.visitor, args[0]
}
