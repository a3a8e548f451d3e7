package taskcontainer

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// nextTick returns a time that is after every earlier change of a file, and before every later one.
func nextTick(t *testing.T) time.Time {
	t.Helper()
	probe := filepath.Join(t.TempDir(), "probe")
	touch := func() time.Time {
		var stat unix.Stat_t
		if err := os.WriteFile(probe, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := unix.Stat(probe, &stat); err != nil {
			t.Fatal(err)
		}
		return time.Unix(stat.Ctim.Unix())
	}
	at := touch()
	for {
		if touch().After(at) {
			return at
		}
	}
}

func TestChangedSince(t *testing.T) {
	t.Parallel()
	past := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		act  func(dir, file string) error
		want bool
	}{
		"a read":                {func(_, file string) error { _, err := os.ReadFile(file); return err }, false},
		"the mode of a folder":  {func(dir, _ string) error { return os.Chmod(dir, 0o700) }, false},
		"a write":               {func(_, file string) error { return os.WriteFile(file, []byte("2"), 0o600) }, true},
		"a deletion":            {func(_, file string) error { return os.Remove(file) }, true},
		"a copy with old times": {func(_, file string) error { return os.Chtimes(file, past, past) }, true},
	} {
		root := t.TempDir()
		dir, link := filepath.Join(root, "base"), filepath.Join(t.TempDir(), "link")
		file := filepath.Join(dir, "version")
		for _, err := range []error{os.Mkdir(dir, 0o750), os.WriteFile(file, []byte("1"), 0o600), os.Symlink(root, link)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		started := nextTick(t)
		if err := c.act(dir, file); err != nil {
			t.Fatal(err)
		}
		if got, err := changedSince(t.Context(), link, started); got != c.want || err != nil {
			t.Errorf("%s: got %t, %v", name, got, err)
		}
	}
	if _, err := changedSince(t.Context(), filepath.Join(t.TempDir(), "missing"), past); err == nil {
		t.Error("missing data counts as untouched")
	}
}

func TestFirstPossibleWrite(t *testing.T) {
	t.Parallel()
	started := time.Unix(1e9, 0)
	ago := func(d time.Duration) time.Time { return started.Add(-d) }
	for name, c := range map[string]struct{ oldStopped, deployBegan, want time.Time }{
		"the old task has just stopped": {oldStopped: ago(time.Second), deployBegan: ago(time.Minute), want: ago(time.Second)},
		"other tasks have run between":  {oldStopped: ago(time.Minute), deployBegan: ago(time.Hour), want: ago(time.Minute)},
		"the stack was stopped":         {oldStopped: ago(time.Hour), deployBegan: ago(time.Minute), want: ago(time.Minute)},
		"the task predates the deploy":  {oldStopped: ago(time.Hour), deployBegan: started.Add(time.Minute), want: ago(startLag)},
		"the deploy's age is unknown":   {oldStopped: ago(time.Hour), want: ago(time.Hour)},
		"the old task's end is unknown": {deployBegan: ago(time.Minute)},
		"it has outlasted the start":    {oldStopped: started.Add(time.Second), deployBegan: ago(time.Minute)},
	} {
		if got, known := firstPossibleWrite(started, c.oldStopped, c.deployBegan); !got.Equal(c.want) || known == c.want.IsZero() {
			t.Errorf("%s: got %v, %t, want %v", name, got, known, c.want)
		}
	}
}
