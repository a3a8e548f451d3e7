package shippedclient

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"skep/internal/project/compose"
)

const recoveryText = "SKEP_STATE_KEY='AGE-SECRET-KEY-1QQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQQ'\n"

// createFiles writes files, or links for a content such as "-> target".
func createFiles(tb testing.TB, dir string, files map[string]string) {
	tb.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err != nil {
			tb.Fatal(err)
		}
		if target, isLink := strings.CutPrefix(content, "-> "); isLink {
			err = os.Symlink(target, path)
		} else {
			err = os.WriteFile(path, []byte(content), 0o600)
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
}

func TestCheckKeyFiles(t *testing.T) {
	t.Parallel()
	const key, plain, own = recoveryText, "app/.dockerignore", "app/Dockerfile.dockerignore"
	type files = map[string]string
	for name, test := range map[string]struct {
		files   files
		classic bool
		// line is what the error advises adding to ignoreFile. It is "" if the build may run.
		line, ignoreFile string
	}{
		"in the context":           {files: files{"app/recovery.env": key}, line: "recovery.env", ignoreFile: plain},
		"renamed":                  {files: files{"app/a/b/notes": key}, line: "a/b/notes", ignoreFile: plain},
		"only the name":            {files: files{"app/recovery.env": "A=1"}},
		"outside":                  {files: files{"recovery.env": key}},
		"ignored":                  {files: files{"app/recovery.env": key, plain: "\ufeff/recovery.env\r\n"}},
		"in an ignored folder":     {files: files{"app/a/k": key, plain: "a\n!b/k"}},
		"ignored only at the top":  {files: files{"app/a/k.env": key, plain: "*.env"}, line: "a/k.env", ignoreFile: plain},
		"brought back":             {files: files{"app/a/b/k": key, plain: "a\n!a/b/k"}, line: "a/b/k", ignoreFile: plain},
		"brought back by wildcard": {files: files{"app/a/b/k": key, plain: "*\n!**/k"}, line: "a/b/k", ignoreFile: plain},
		"below a wildcard":         {files: files{"app/a/b/k": key, plain: "*\n!a/*/k"}, line: "a/b/k", ignoreFile: plain},
		"not on the allowed list":  {files: files{"app/k": key, plain: "*\n!src"}},
		"ignored again":            {files: files{"app/src/k": key, plain: "*\n!src\nsrc/k"}},

		"ignored for the Dockerfile":    {files: files{"app/k": key, own: "k"}},
		"its ignore file replaces":      {files: files{"app/k": key, own: "other", plain: "k"}, line: "k", ignoreFile: own},
		"the classic builder's ignores": {files: files{"app/k": key, own: "k"}, classic: true, line: "k", ignoreFile: plain},
		"ignored for both builders":     {files: files{"app/k": key, own: "k", plain: "k"}, classic: true},

		"in an additional context": {files: files{"extra/k": key, own: "k", plain: "k"}, line: "k", ignoreFile: "extra/.dockerignore"},
		"ignored there":            {files: files{"extra/k": key, "extra/.dockerignore": "k"}},
		"in the context of a base": {files: files{"base/k": key}, line: "k", ignoreFile: "base/.dockerignore"},

		"link to it":            {files: files{"keys/k": key, "app/k": "-> ../keys/k", "app/keys": "-> ../keys", "app/loop": "-> ."}},
		"context is a link":     {files: files{"real/k": key, "app": "-> real"}, line: "k", ignoreFile: plain},
		"ignore file is a link": {files: files{"app/k": key, "list": "k", plain: "-> ../list"}},
	} {
		dir := realPath(t.TempDir())
		createFiles(t, dir, test.files)
		buildIn := func(folder string) *compose.Build {
			root := filepath.Join(dir, folder)
			return &compose.Build{Service: folder, Context: root, Dockerfile: root + "/Dockerfile", Sources: []string{root, root + "/Dockerfile"}}
		}
		web := buildIn("app")
		web.Sources, web.After = append(web.Sources, dir+"/extra"), []*compose.Build{buildIn("base")}
		err := checkKeyFiles(t.Context(), []*compose.Build{web, buildIn("app")}, func() bool { return !test.classic })
		if test.line == "" {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		want := fmt.Sprintf("add the line '%s' at the end of %s/%s", test.line, dir, test.ignoreFile)
		if got := fmt.Sprint(err); !strings.HasSuffix(got, want) || strings.Count(got, "is a recovery file") != 1 {
			t.Errorf("%s: got %s, want one refusal with %q", name, got, want)
		}
	}
}

func TestCheckKeyFilesOpensNoPipe(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(dir+"/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	if err := CheckKeyFiles(t.Context(), []*compose.Build{{Context: dir, Sources: []string{dir}}}); err != nil {
		t.Error(err)
	}
}

// BenchmarkCheckKeyFiles searches 50,000 files of 4 KiB, none of which is ignored.
func BenchmarkCheckKeyFiles(b *testing.B) {
	dir, source := b.TempDir(), strings.Repeat("export const value = 1234567890\n", 128)
	files := map[string]string{".dockerignore": ".git\n*.md\n!README.md\n**/*.log\n**/__pycache__\n.env*\ndist\ncoverage\n"}
	for i := range 50_000 {
		files[fmt.Sprintf("node_modules/%d/lib/%d/%d.js", i/100, i/10, i)] = source
	}
	createFiles(b, dir, files)
	for b.Loop() {
		if err := CheckKeyFiles(b.Context(), []*compose.Build{{Context: dir, Sources: []string{dir}}}); err != nil {
			b.Fatal(err)
		}
	}
}
