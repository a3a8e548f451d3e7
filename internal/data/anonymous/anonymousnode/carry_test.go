package anonymousnode

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/internal/data/imagevolume"
)

func volumes(t *testing.T) (from, to string) {
	t.Helper()
	from, to = filepath.Join(t.TempDir(), "_data"), filepath.Join(t.TempDir(), "_data")
	if os.Mkdir(from, 0o700) != nil || os.Mkdir(to, 0o755) != nil {
		t.Fatal("failed to create the volumes")
	}
	return from, to
}

func TestAWriterKeepsItsDirectoryThroughRepetitions(t *testing.T) {
	t.Parallel()
	for name, interrupted := range map[string]func(from, to string){
		"not begun": func(string, string) {},
		"renamed":   func(from, to string) { syscall.Rename(from, to) },
		"marked": func(from, to string) {
			syscall.Rename(from, to)
			writeMark(filepath.Join(filepath.Dir(from), markName), "new")
		},
	} {
		from, to := volumes(t)
		writer, err := os.OpenRoot(from) // like the mount of a Redis that saves only as it stops
		if err != nil {
			t.Fatal(err)
		}
		defer writer.Close()
		interrupted(from, to)
		for range 2 {
			if err := moveDirectory(from, to, "new"); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		writer.WriteFile("dump", []byte("rows"), 0o600)
		if got, err := os.ReadFile(filepath.Join(to, "dump")); string(got) != "rows" {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
		if left, err := os.ReadDir(from); len(left) > 0 || err != nil {
			t.Errorf("%s: the anonymous volume has %v and %v", name, left, err)
		}
		if _, other := volumes(t); moveDirectory(from, other, "other") == nil {
			t.Errorf("%s: a second volume has been given the same files", name)
		}
	}
}

func TestAVolumeWithFilesIsNotReplaced(t *testing.T) {
	t.Parallel()
	from, to := volumes(t)
	os.WriteFile(filepath.Join(from, "a"), nil, 0o600)
	os.WriteFile(filepath.Join(to, "b"), nil, 0o600)
	if err := moveDirectory(from, to, "new"); err == nil || !strings.Contains(err.Error(), "has other files") {
		t.Errorf("got %v", err)
	}
	for _, file := range []string{filepath.Join(from, "a"), filepath.Join(to, "b")} {
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
	}
}

func TestAVolumeThatItsServiceHasWrittenToIsNotPruned(t *testing.T) {
	t.Parallel()
	const built = "app_web.1.data..build-0123456789ab"
	dir, _ := volumes(t)
	write := func(name string, age time.Duration) {
		file, at := filepath.Join(dir, name), time.Now().Add(-age)
		if os.WriteFile(file, []byte("content"), 0o600) != nil || os.Chtimes(file, at, at) != nil {
			t.Fatal("failed to write", name)
		}
	}
	write("from the image", time.Hour)
	if !mayBePruned(built, dir, nil) || mayBePruned("app_web.1.data", dir, nil) {
		t.Error("only the volume of a build should be pruned")
	}
	write("upload", -time.Hour)
	if mayBePruned(built, dir, nil) || !mayBePruned("app_web.1.tmp..tmp", dir, nil) {
		t.Error("once it was written, only a temporary volume should be pruned")
	}
	ofCode := map[string]string{imagevolume.CodeLabel: "true"}
	if !mayBePruned(built, dir, ofCode) || mayBePruned("app_web.1.data", dir, ofCode) {
		t.Error("the label should give up the writes to the volume of a build, and to no other")
	}
}

func TestAnImageVolumeStaysWithoutADirectory(t *testing.T) {
	t.Parallel()
	from, to := volumes(t)
	os.WriteFile(filepath.Join(from, "rows"), nil, 0o600)
	os.WriteFile(filepath.Join(to, "other"), nil, 0o600)
	if err := moveLasting(from, to, "filled"); err == nil || EmptiedInto(from) != "" {
		t.Fatalf("got %v for a volume with files", err)
	}
	_, to = volumes(t)
	for range 2 {
		if err := moveLasting(from, to, "new"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(to, "rows")); err != nil || EmptiedInto(from) != "new" {
		t.Errorf("got %v, and the files are in %q", err, EmptiedInto(from))
	}
	if options, err := os.ReadFile(filepath.Join(filepath.Dir(from), "opts.json")); string(options) != "{}" {
		t.Errorf("a restarted engine would forget the volume: got %q and %v", options, err)
	}
	if _, other := volumes(t); moveLasting(from, other, "other") == nil {
		t.Error("a second volume has been given the same files")
	}
	if err := os.Mkdir(from, 0o755); err != nil { // as a restore does
		t.Fatal(err)
	}
	if err := moveLasting(from, to, "new"); err == nil || !strings.Contains(err.Error(), "has other files") {
		t.Errorf("got %v for a volume that is in use again", err)
	}
}
