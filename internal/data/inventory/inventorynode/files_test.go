package inventorynode

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"skep/api/skep"
	"skep/internal/data/inventory/volumerecord"
)

func TestExamineFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.Mkdir(in("bare"), 0o700), os.Mkdir(in("full"), 0o700), os.WriteFile(in("full/empty"), nil, 0o600),
		os.WriteFile(in("orders"), []byte("x"), 0o600), os.Symlink(t.TempDir(), in("outside"))); err != nil {
		t.Fatal(err)
	}
	want := map[string]bool{"bare": false, "full": true, "full/empty": false, "orders": true, "missing/file": false}
	requested := []*skep.VolumeFile{{Volume: "v", Path: "outside/file"}}
	for path := range want {
		requested = append(requested, &skep.VolumeFile{Volume: "v", Path: path})
	}
	got := map[string]bool{}
	for _, f := range ExamineFiles([]volumerecord.Volume{{Reported: &skep.ReportedVolume{Name: "v"}, Mountpoint: dir}}, requested) {
		got[f.Path] = f.HasContent
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
