package hostsetup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runScript runs a script in a new folder, with stand-ins for the programs. It returns the output, which includes the
// lines that they have written to the file "calls".
func runScript(t *testing.T, script, input string, programs map[string]string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, body := range programs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+body), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(script, "/var/tmp", dir))
	cmd.Dir, cmd.Env, cmd.Stdin = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH")}, strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	calls, _ := os.ReadFile(filepath.Join(dir, "calls"))
	return string(out) + string(calls), err
}

func TestAptWaitsForEveryLock(t *testing.T) {
	// Each line of $1 is the answer to one call.
	aptGet := func(answers ...string) string {
		return `case "$*" in *install*) echo install ;; *) echo update ;; esac >>calls
answer=$(echo '` + strings.Join(answers, "\n") + `' | sed -n "$(wc -l <calls)p")
test -z "$answer" || { echo "E: $answer" >&2; exit 100; }`
	}
	const waiting = "apt is in use; waiting for up to 15 minutes\n"
	for name, c := range map[string]struct {
		answers []string
		want    string
		fails   bool
	}{
		"dpkg and the archives": {
			answers: []string{"Could not get lock /var/lib/dpkg/lock-frontend.", "Could not get lock /var/cache/apt/archives/lock."},
			want:    waiting + "install\ninstall\ninstall\n",
		},
		"the lists": {
			answers: []string{"Unable to locate package p", "Could not get lock /var/lib/apt/lists/lock."},
			want:    waiting + "install\nupdate\nupdate\ninstall\n",
		},
		"another failure": {
			answers: []string{"No space", "", "No space"},
			want:    "E: No space\ninstall\nupdate\ninstall\n", fails: true,
		},
	} {
		got, err := runScript(t, defineApt+"apt_install p", "", map[string]string{"apt-get": aptGet(c.answers...), "dpkg": "", "sleep": ""})
		if got != c.want || (err != nil) != c.fails {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}
