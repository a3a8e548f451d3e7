package hostsetup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const wantFlags = "--listen-user-api 0.0.0.0:4243 --user-api-name m1.test"

func TestPlanWithUserPort(t *testing.T) {
	for _, c := range []struct {
		host, want string
		facts      []string
	}{
		{"m1.test", wantFlags, nil},
		{"2001:db8::1", "--user-api-name 2001:db8::1", nil},
		{"a&b", "cannot have the name", nil},
		{"m1.test", "another program", []string{`listener [::]:4243 users:(("dockerd",pid=1,fd=3))`}},
		{"m1.test", "Start swarmd", []string{"member", "mark a new swarm", `listener *:4243 users:(("swarmd",pid=1,fd=3))`}},
		{"m1.test", "would stop its tasks", []string{"member", "mark a new swarm", "options --stop-tasks"}},
	} {
		if got := fmt.Sprint(Plan(survey(t, c.facts...), Options{UserHost: c.host, PackageDirs: dist(t)})); !strings.Contains(got, c.want) {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestOpenUserPortKeepsOptionsAndUnlocks(t *testing.T) {
	const own = "--listen-user-api 192.0.2.1:5000"
	for _, c := range []struct{ before, after, port string }{
		{`"--no-exec"`, `"` + wantFlags + ` --no-exec"`, "4243"},
		{`'--no-exec'`, `'` + wantFlags + ` --no-exec'`, "4243"},
		{own, own, "5000"},
	} {
		dir := t.TempDir()
		file := func(options string) string { return "#SWARMD_OPTS=\nSWARMD_OPTS=" + options + "\nOTHER=1\n" }
		if err := os.WriteFile(filepath.Join(dir, "options"), []byte(file(c.before)), 0o600); err != nil {
			t.Fatal(err)
		}
		const programs = `systemctl() { echo "$*"; }; swarmctl() { cat >>log; }; ss() { echo "$4" >>log; echo swarmd; }` + "\n"
		step := OpenUserPort(survey(t, "member", "options "+c.before), Options{UserHost: "m1.test"}, "key")
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", programs+strings.ReplaceAll(step.Script, optionsFile, "options")+"\ncat log options")
		cmd.Dir, cmd.Stdin = dir, strings.NewReader(step.Input)
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != "restart swarmd\nkey\n:"+c.port+"\n"+file(c.after) {
			t.Errorf("%s: got %v:\n%s", c.before, err, out)
		}
	}
}
