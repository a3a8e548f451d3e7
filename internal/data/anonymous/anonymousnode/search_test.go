package anonymousnode

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/data/anonymous"
)

func TestOnlyWhatATaskWritesCountsAsItsData(t *testing.T) {
	t.Parallel()
	dir, created := t.TempDir(), time.Now().Add(-time.Hour)
	write := func(name string, size int, at time.Time) {
		path := filepath.Join(dir, name)
		if os.WriteFile(path, make([]byte, size), 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatal("failed to write", path)
		}
	}
	var volumes Searcher
	var unwritten bool
	hasData := func() bool {
		m := &skep.WritableMount{Source: "v", Anonymous: true}
		running := []container.Summary{{Names: []string{"/db.1"}, Created: created.Unix()}}
		volumes.Describe([]*skep.TaskContainer{{Name: "db.1", Mounts: []*skep.WritableMount{m}}}, running, map[string]string{"v": dir})
		if m.Directory != dir {
			t.Errorf("got the directory %q", m.Directory)
		}
		unwritten = m.Unwritten
		return m.HasData
	}
	write("of-image", anonymous.SubstantialBytes, created.Add(-time.Minute))
	if hasData() || !unwritten {
		t.Error("the image's files count as written")
	}
	write("pid", 10, time.Now())
	if hasData() || unwritten {
		t.Error("a small file counts as data, or not as written")
	}
	write("rows", anonymous.SubstantialBytes, time.Now())
	if !hasData() {
		t.Error("the rows do not count as data")
	}
	write("rows", 0, time.Now())
	if !hasData() {
		t.Error("a file that shrinks changes the report")
	}
}
