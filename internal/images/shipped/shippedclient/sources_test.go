package shippedclient

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/internal/project/compose"
)

func TestNewerSource(t *testing.T) {
	t.Parallel()
	for name, isSource := range map[string]bool{
		"app/Dockerfile": true, "app/main.py": true, "app/src/deep/x.py": true, "app/database.py": true, "app/logs/keep": true,
		"base/Dockerfile": true, "mounted/Dockerfile": true, "mounted/main.py": false,
		"app/compose.yaml": false, "app/docker-compose.prod.yml": false, "app/stack.yml": false, "app/.env": false, "app/db.env": false,
		"app/data/rows": false, "app/.git/FETCH_HEAD": false, "app/logs/today": false, "app/README.md": false,
	} {
		dir, started := realPath(t.TempDir()), time.Now().Add(time.Hour)
		at := func(name string) string { return filepath.Join(dir, name) }
		for file, content := range map[string]string{name: "", "app/.dockerignore": "*.md\nDockerfile\nlogs\n!logs/keep\n"} {
			if err := os.MkdirAll(filepath.Dir(at(file)), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(at(file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range []string{at(name), filepath.Dir(at(name))} {
			if err := os.Chtimes(path, time.Time{}, started.Add(time.Millisecond)); err != nil {
				t.Fatal(err)
			}
		}
		buildIn := func(folder string) *compose.Build {
			return &compose.Build{Context: at(folder), Dockerfile: at(folder + "/Dockerfile"), Sources: []string{at(folder)}}
		}
		build := buildIn("app")
		build.After = []*compose.Build{buildIn("base"), buildIn("mounted")}
		build.NoSources = []string{at("app/data"), at("app/db.env"), at("mounted")}
		if got := NewerSource(build, []string{at("app/stack.yml")}, started); (got == at(name)) != isSource || !isSource && got != "" {
			t.Errorf("after an edit of %s: got %q", name, got)
		}
		if got := NewerSource(build, nil, started.Add(time.Second)); got != "" {
			t.Errorf("%s is older than the container, but got %q", name, got)
		}
	}
}
