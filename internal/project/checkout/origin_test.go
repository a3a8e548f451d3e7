package checkout

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestRepositoryOf(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"https://git.example/acme/shop":                    "acme/shop",
		"https://git.example:8443/Acme/Shop.git/":          "acme/shop",
		"https://ci:secret@git.example/acme/shop.git":      "acme/shop",
		"https://ci:se/cr@et@git.example/acme/shop.git":    "acme/shop",
		"https://git.example/acme/shop.git?token=secret":   "acme/shop",
		"ssh://git@git.example:2222/acme/shop.git":         "acme/shop",
		"ssh://git@[2001:db8::1]:2222/acme/shop.git":       "acme/shop",
		"git@git.example:acme/shop.git":                    "acme/shop",
		"git@[2001:db8::1]:acme/shop.git":                  "acme/shop",
		"work:/acme/shop":                                  "acme/shop",
		"server:~/shop.git":                                "shop",
		"https://acme@git.example/acme/web/_git/shop":      "acme/web/shop",
		"/srv/git/shop.git":                                "shop",
		"file:///home/me/shop/.git":                        "shop",
		"../shop":                                          "shop",
		"https://git.example/acme/shop?token=se@cr/et":     "",
		"https://ci:se#cret@git.example/acme/shop":         "",
		"ext::sshpass -p secret ssh server git-%s my/shop": "",
		"https://ci:secret@git.example":                    "",
		"":                                                 "",
	} {
		if got := repositoryOf(url); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestSameRepository(t *testing.T) {
	t.Parallel()
	for other, want := range map[string]bool{
		"acme/shop": true, "scm/acme/shop": true, "shop": true,
		"acme/blog": false, "other/shop": false, "acme/workshop": false, "op": false,
	} {
		if SameRepository("acme/shop", other) != want || SameRepository(other, "acme/shop") != want {
			t.Errorf("%s: want %t", other, want)
		}
	}
}

func TestOrigin(t *testing.T) {
	top := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), args[0], args[1:]...)
		command.Dir = top
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	expect := func(dir, wantRepository, wantFolder string) {
		t.Helper()
		if repository, folder := Origin(t.Context(), filepath.Join(top, dir)); repository != wantRepository || folder != wantFolder {
			t.Errorf("%s: got %q and %q, want %q and %q", dir, repository, folder, wantRepository, wantFolder)
		}
	}
	run("mkdir", "docker", "copy")
	expect("docker", "", "")
	run("git", "init")
	expect("docker", "", "docker")
	run("git", "remote", "add", "origin", "acme:shop")
	run("git", "config", "url.https://git.example/acme/.insteadOf", "acme:")
	if err := os.WriteFile(filepath.Join(top, ".gitignore"), []byte("/copy\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(".", "acme/shop", ".")
	expect("copy", "", "")
	t.Setenv("GIT_DIR", filepath.Join(top, ".git")) // as in a hook
	expect("docker", "acme/shop", "docker")
}
