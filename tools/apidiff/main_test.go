package main

import (
	"fmt"
	"os/exec"
	"testing"
)

func TestOnlyIncompatibleChangesOfPublicPackagesFail(t *testing.T) {
	t.Parallel()
	const release = `git init -q
		mkdir public internal
		echo 'module example' >go.mod
		echo 'package public; func Old(int) {}' >public/a.go
		echo 'package internal; func Old(int) {}' >internal/a.go
		git add . && git -c user.name=test -c user.email=test@localhost commit -qm release`
	for edit, want := range map[string]string{
		"echo 'func New() {}' >>public/a.go": "<nil>",
		"rm -r internal":                     "<nil>",
		"sed -i s/int/string/ public/a.go":   "since HEAD: ./public.Old: changed from func(int) to func(string)",
		"mv public renamed":                  "since HEAD: package example/public: removed",
	} {
		c := exec.Command("sh", "-ec", release+"\n"+edit)
		c.Dir = t.TempDir()
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", edit, err, out)
		}
		if got := fmt.Sprint(check(c.Dir, []string{"HEAD"})); got != want {
			t.Errorf("%s: got %s, want %s", edit, got, want)
		}
	}
}
