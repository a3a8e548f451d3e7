package hostsetup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// maintainerScript returns a script of the Debian package, as dpkg calls it for an action.
func maintainerScript(t *testing.T, name, action string) string {
	t.Helper()
	script, err := os.ReadFile("../../../packaging/debian/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return "set -- " + action + "\n" + string(script)
}

func TestPackageRefusesOnlyTheDockerExecutor(t *testing.T) {
	for name, c := range map[string]struct {
		file, running string
		refused       bool
	}{
		"two words":         {file: `SWARMD_OPTS="--executor docker"`, refused: true},
		"one word":          {file: `SWARMD_OPTS='--no-exec --executor=docker -l warn'`, refused: true},
		"no quotes":         {file: "SWARMD_OPTS=--executor \t docker\r\n", refused: true},
		"inner quotes":      {file: `SWARMD_OPTS="--executor 'docker'"`, refused: true},
		"several lines":     {file: "SWARMD_OPTS=\"--no-exec \\\n  --executor \\\n  docker\"\nOTHER=1", refused: true},
		"not yet restarted": {file: `SWARMD_OPTS=""`, running: "swarmd --executor docker", refused: true},
		"a new machine":     {},
		"paired":            {file: `SWARMD_OPTS="--engine /var/run/docker.sock"`, running: "swarmd --engine /var/run/docker.sock"},
		"processes":         {file: `SWARMD_OPTS="--executor process --hostname docker"`, running: "swarmd --executor=none"},
		"comments":          {file: "SWARMD_OPTS=\n#SWARMD_OPTS=--executor docker\n ; --executor docker\n # --executor docker"},
		"a later value":     {file: "SWARMD_OPTS=--executor docker\nSWARMD_OPTS=--no-exec"},
		"a later flag":      {file: "SWARMD_OPTS=--executor docker --executor none"},
		"another variable":  {file: "SWARMD_OPTS=--no-exec\nOLD_OPTS=\" --executor docker\""},
	} {
		root := t.TempDir()
		for file, content := range map[string]string{"defaults": c.file, "cmdline": strings.ReplaceAll(c.running, " ", "\x00")} {
			if content == "" {
				continue
			}
			if err := os.WriteFile(filepath.Join(root, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		inRoot := strings.NewReplacer("/etc/default/swarmd ", root+"/defaults ", "/etc/default/swarmd\n", root+"/defaults\n", "/proc/$pid", root)
		want := ""
		if c.refused {
			want = DockerExecutorRemoved + "\n"
		}
		for _, action := range []string{"install", "upgrade"} {
			got, err := runScript(t, inRoot.Replace(maintainerScript(t, "preinst", action)), "", map[string]string{"systemctl": "echo 7"})
			if got != want || (err != nil) != c.refused {
				t.Errorf("%s, %s: got %q and %v, want %q", name, action, got, err, want)
			}
		}
	}
}

func TestRefusedPackageRemovesNothing(t *testing.T) {
	const record = `echo "$0 $*" >>calls`
	programs := map[string]string{"rm": record, "rmdir": record, "nft": record, "systemctl": record}
	for _, action := range []string{"abort-install", "abort-upgrade"} {
		if got, err := runScript(t, maintainerScript(t, "postrm", action), "", programs); got != "" || err != nil {
			t.Errorf("%s: got %q and %v", action, got, err)
		}
	}
}
