package shippedclient

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"skep/internal/project/compose"
)

func TestPreparedBuildLastsUntilItsSourcesChange(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, content string) func() {
		return func() {
			check(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			check(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		}
	}
	app := filepath.Join(dir, "app")
	base := &compose.Build{Sources: []string{filepath.Join(dir, "base")}}
	build := &compose.Build{ID: "web", Context: app, Sources: []string{app}, After: []*compose.Build{base}}
	p := Preparation{Build: build, Platform: "linux/amd64", Data: []string{app, filepath.Join(app, "data"), filepath.Join(app, "db.sqlite")}}
	write("bin/docker", "#!/bin/sh\ncat \"$0.images\"\n")()
	check(os.Chmod(filepath.Join(dir, "bin/docker"), 0o700))
	t.Setenv("PATH", filepath.Join(dir, "bin")+string(filepath.ListSeparator)+os.Getenv("PATH"))
	write("bin/docker.images", "python 3 a\nredis 7 b\n")()
	write("app/Dockerfile", "FROM python:3")()
	if got := p.Ignored(); !slices.Equal(got, p.Data[1:]) {
		t.Errorf("it ignores %q", got)
	}
	write("app/main.py", "1")()
	write("app/data/schema.py", "1")()
	check(exec.CommandContext(t.Context(), "git", "init", "-q", dir).Run())
	check(exec.CommandContext(t.Context(), "git", "-C", dir, "add", "app").Run())
	record, err := p.file()
	check(err)
	for _, test := range []struct {
		name   string
		change func()
		want   error
	}{
		{"a data folder", write("app/data/rows", "row"), nil},
		{"a data file", write("app/db.sqlite", "row"), nil},
		{"another image", write("bin/docker.images", "python 3 a\nredis 7 c\n"), nil},
		{"a keeper tag", write("bin/docker.images", "python 3 a\npython skep-e sha256:e\nredis 7 c\n"), nil},
		{"a base image", write("bin/docker.images", "python 3 d\nredis 7 c\n"), ErrSourcesChanged},
		{"an edit", write("app/main.py", "22"), ErrSourcesChanged},
		{"an edit of mounted code", write("app/data/schema.py", "22"), ErrSourcesChanged},
		{"a removed file", func() { check(os.Remove(filepath.Join(app, "main.py"))) }, ErrSourcesChanged},
		{"a base", write("base/Dockerfile", "FROM scratch"), ErrSourcesChanged},
		{"an argument", func() { build.Flags = []string{"--build-arg=A=1"} }, ErrSourcesChanged},
		{"a day", func() { check(os.Chtimes(record, time.Time{}, time.Now().Add(-PreparedFor-time.Minute))) }, fs.ErrNotExist},
		{"a platform", func() { p.Platform = "linux/arm64" }, fs.ErrNotExist},
	} {
		check(p.Record(t.Context(), p.Fingerprint(t.Context()), &Image{ID: "sha256:1"}))
		test.change()
		if id, err := p.imageID(t.Context()); !errors.Is(err, test.want) || err == nil && id != "sha256:1" {
			t.Errorf("after %s: got %q and %v, want %v", test.name, id, err, test.want)
		}
	}
}
