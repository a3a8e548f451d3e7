package movenode

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
)

func TestOnlyAPlainPathCanBeCopied(t *testing.T) {
	t.Parallel()
	project, err := filepath.EvalSymlinks(t.TempDir())
	at := func(name string) string { return filepath.Join(project, name) }
	for _, dir := range []string{"data/sub", "disk", "outer/inner", "nas"} {
		err = errors.Join(err, os.MkdirAll(at(dir), 0o700))
	}
	err = errors.Join(err, os.WriteFile(at("app.conf"), nil, 0o600), unix.Mkfifo(at("pipe"), 0o600),
		os.Symlink("data", at("link")), os.Symlink("gone", at("broken")))
	if err != nil {
		t.Fatal(err)
	}
	host := hostView{table: mounttable.Table{
		{Point: "/", Kind: "ext4"}, {Point: at("disk"), Kind: "xfs"}, {Point: at("outer/inner"), Kind: "xfs"}, {Point: at("nas"), Kind: "nfs4"},
	}}
	for name, want := range map[string]string{
		"data": "PLAIN", "app.conf": "PLAIN", "pipe": "SPECIAL", "nas": "SHARED", "new/data": "MISSING",
		"link": "IRREGULAR leads through the link /link", "link/sub": "IRREGULAR leads through the link /link",
		"disk": "IRREGULAR is a mount point", "outer": "IRREGULAR has a mount at /outer/inner",
		"nas/new": "MISSING would be on a network share", "broken": "MISSING is below /broken, which leads nowhere",
	} {
		f, err := host.inspect(&skep.MovedVolume{Name: at(name), ProjectPath: project})
		if got := strings.TrimSpace(f.GetKind().String() + " " + strings.ReplaceAll(f.GetObstacle(), project, "")); err != nil || got != want {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, want)
		}
	}
}
