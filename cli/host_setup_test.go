package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/cli/output"
)

func TestClusterInitChangesNothingBeforeItsChecksPass(t *testing.T) {
	dir := t.TempDir()
	const ssh = `#!/bin/sh
case "$*" in
-G*) ;;
*skep-fact*) printf 'skep-fact %s\n' 'system debian' 'hostname one' systemd installed docker 'engine 28.5.2 false inactive' \
  'address eth0 192.0.2.1/24' 'address eth1 192.0.2.129/25' no-memory-limits end ;;
*) : >"${0%/*}/changed" ;;
esac`
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	for args, want := range map[string]string{
		"ssh://root@localhost:22 --advertise-addr eth1 --user-port --dry-run": `0.0.0.0:4243 --user-api-name localhost"`,
		"root@localhost --advertise-addr eth1 --dry-run":                      "one ignores memory limits, because its kernel has no memory cgroup: add 'cgroup_enable=memory'",
		"one":                  "name the host as USER@HOST",
		"root@localhost":       "nothing was changed on ssh://root@localhost: it has several addresses",
		"ssh://root@localhost": "nothing was changed on ssh://root@localhost: it has several addresses",
		"ssh://root@localhost --advertise-addr eth1 --name default":                            "choose another name",
		"ssh://root@localhost --default-addr-pool 10.1.0.0":                                    "is not an IPv4 network",
		"ssh://root@localhost --snapshot 4f2a91c0":                                             "needs an ID and --restore",
		"ssh://root@localhost --restore file --firewall=false":                                 "has its own settings",
		"ssh://root@localhost --advertise-addr eth1 --default-addr-pool 10.9.0.0/16 --dry-run": `eth1 --default-addr-pool 10.9.0.0/16"`,
		"ssh://root@localhost --advertise-addr eth1 --firewall --dry-run":                      "max-file=3 --firewall\n",
		"ssh://root@localhost --advertise-addr eth1 --firewall=false --dry-run":                "max-file=3 --firewall=false\n",
		"ssh://root@localhost --advertise-addr eth1 --encryption=false --dry-run":              "--firewall --encryption=false\n",
		"ssh://root@localhost --advertise-addr eth1 --dry-run":                                 `== Set SWARMD_OPTS="--engine /var/run/docker.sock --advertise-addr eth1"`,
	} {
		var out bytes.Buffer
		got := Main(t.Context(), strings.Fields("cluster init "+args), output.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) || (got == command.ExitOK) != strings.HasSuffix(args, "--dry-run") {
			t.Errorf("%s: got status %d and %q, want %q", args, got, out.String(), want)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the host or the contexts have changed: %v", left)
	}
}

func TestSudoWithAPasswordHasARemedy(t *testing.T) {
	dir := t.TempDir()
	for name, body := range map[string]string{
		"ssh":  `case "$*" in -G*) ;; *) for command; do :; done; exec /bin/sh -c "$command" ;; esac`,
		"id":   `case $1 in -u) echo 1000 ;; *) echo pi ;; esac`,
		"sh":   `exec /bin/sh "$@"`,
		"sudo": `echo 'sudo: a password is required' >&2; exit 1`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+body), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	expect := func(commandLine string) {
		t.Helper()
		var out bytes.Buffer
		got := Main(t.Context(), strings.Fields("cluster init ssh://pi@localhost:2222"), output.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		want := `  ssh -t "ssh://pi@localhost:2222" "` + commandLine + `echo pi ALL=NOPASSWD:ALL >>/etc/sudoers.d/skep && chmod 440 /etc/sudoers.d/skep'"` + "\n"
		if got == command.ExitOK || !strings.Contains(out.String(), want) {
			t.Errorf("got status %d and %s\nwant %s", got, &out, want)
		}
	}
	expect("sudo sh -c '")
	if err := os.Remove(filepath.Join(dir, "sudo")); err != nil {
		t.Fatal(err)
	}
	expect("su -l -c 'apt-get update && apt-get install -y sudo && ")
}
