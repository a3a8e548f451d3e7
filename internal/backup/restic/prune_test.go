package restic

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

// An index can return, as from a copy of the storage. It then lists a second copy of a file in a pack that is gone.
func TestPruneKeepsDataThatTheIndexAlsoListsInAMissingPack(t *testing.T) {
	t.Parallel()
	r, ctx, data := newRepository(t, t.TempDir()), t.Context(), t.TempDir()
	run := func(args ...string) {
		t.Helper()
		_, err := r.output(ctx, args...)
		must(t, err)
	}
	add := func(name string) {
		content := make([]byte, 100<<10)
		rand.Read(content)
		must(t, os.WriteFile(filepath.Join(data, name), content, 0o600))
	}

	add("kept")
	run("backup", data)
	indexes, earlierIndexes := filepath.Join(r.Location, "index"), t.TempDir()
	must(t, os.CopyFS(earlierIndexes, os.DirFS(indexes)))
	for _, dir := range []string{"index", "snapshots", "data"} {
		must(t, os.RemoveAll(filepath.Join(r.Location, dir)))
		must(t, os.Mkdir(filepath.Join(r.Location, dir), 0o700))
	}

	// One pack gets all three files. A prune rewrites it, because a third of it is then unused.
	add("also-kept")
	add("dropped")
	run("backup", data)
	must(t, os.Remove(filepath.Join(data, "dropped")))
	run("backup", data)
	run("forget", "--keep-last", "1")
	must(t, os.CopyFS(indexes, os.DirFS(earlierIndexes)))

	must(t, r.Prune(ctx))
	run("check", "--read-data")
}
