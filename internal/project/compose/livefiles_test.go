package compose

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"skep/internal/data/mounts"
)

func TestLastEditIgnoresData(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, content string
		files         int
		isSettings    bool
	}{
		{"Caddyfile", "a", mounts.MaxSentFiles, true}, {"keys.p12", "\x00", 1, true}, {"Caddyfile", "a", mounts.MaxSentFiles + 1, false},
		{"acme.json", "{}", 1, false}, {"store", "SQLite format 3\x00", 1, false}, {"access.log", "GET", 1, false}, {"a.png", "\x00", 1, false},
	} {
		dir, name := t.TempDir(), c.name
		for i := range c.files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(c.content), 0o600); err != nil {
				t.Fatal(err)
			}
			name = strconv.Itoa(i)
		}
		if at := LastEdit(dir, false); at.IsZero() == c.isSettings {
			t.Errorf("%+v in a read-only folder: got %v", c, at)
		}
		if at := LastEdit(dir, true); !at.IsZero() {
			t.Errorf("%+v in a writable folder: got %v", c, at)
		}
	}
}

func TestLastEditSeesAnOlderFileInPlace(t *testing.T) {
	t.Parallel()
	path, old := filepath.Join(t.TempDir(), "Caddyfile"), time.Unix(1, 0)
	if err := errors.Join(os.WriteFile(path, []byte("a"), 0o600), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
	if got, want := LastEdit(path, true), changeTime(path).Add(-entrypointTime); !got.Equal(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
