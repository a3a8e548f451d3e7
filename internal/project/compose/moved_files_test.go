package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMissingFileFindsLostChanges(t *testing.T) {
	t.Parallel()
	const sqlite = "SQLite format 3\x00"
	large := strings.Repeat("x", maxCompared)
	for name, c := range map[string]struct {
		file, former, current string
		// lead is how much later the former file was written.
		lead        time.Duration
		wantMissing bool
	}{
		"a copy with its time":                 {"data.db", sqlite + "1", sqlite + "1", 0, false},
		"a later copy of a database":           {"data.db", sqlite + large, sqlite + large, -time.Hour, false},
		"a copy by tar":                        {"video", large + "1", large + "1", time.Millisecond, false},
		"the same file in an older archive":    {"logo", "1", "1", time.Hour, false},
		"a file that was edited upstream":      {"logo", "1", "22", -time.Hour, false},
		"a text that is named like a database": {"zone.db", "1", "22", -time.Hour, false},
		"an empty database":                    {"data.db", "", sqlite, -time.Hour, false},
		"a file that has grown since the copy": {"orders", "12", "1", time.Millisecond, true},
		"a file that was overwritten since":    {"orders", "2", "1", time.Millisecond, true},
		"a large file that was overwritten":    {"orders", large + "2", large + "1", time.Hour, true},
		"the seed of a database":               {"store", sqlite + "2", sqlite + "1", -time.Hour, true},
		"the empty seed of a database":         {"data.sqlite", sqlite, "", -time.Hour, true},
	} {
		write := func(content string, at time.Time) (dir string) {
			dir = t.TempDir()
			path := filepath.Join(dir, c.file)
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, at, at); err != nil {
				t.Fatal(err)
			}
			return dir
		}
		copied := time.Unix(1_700_000_000, 0)
		got := MissingFile(write(c.former, copied.Add(c.lead)), write(c.current, copied))
		if (got == c.file) != c.wantMissing {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
