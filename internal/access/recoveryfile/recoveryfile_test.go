package recoveryfile

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sys/cleantext"
)

func awkwardFile() File {
	return File{StateKey: "AGE-SECRET-KEY-1X", Repository: &skep.BackupRepository{
		Location: "sftp:me@nas:/it's here", Password: `a'b"c $HOME # \n`, SshKey: "line 1\nline 2\n", SshHosts: "nas ssh-ed25519 AAAA\n",
		Env: map[string]string{"HTTPS_PROXY": "http://proxy:3128"},
	}}
}

func TestFileSurvivesEditorsAndAShell(t *testing.T) {
	want := awkwardFile()
	text := want.Format()
	for name, saved := range map[string]string{
		"as written": text, "CRLF and a BOM": "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"),
		"without comments": text[len(header):], "indented": strings.ReplaceAll(text, "\n", "  \n\t"),
	} {
		got, err := Parse(cleantext.Normalize(saved))
		if err != nil || got.StateKey != want.StateKey || !proto.Equal(got.Repository, want.Repository) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
		if !Resembles(bufio.NewReader(strings.NewReader(saved))) {
			t.Errorf("%s: it is not recognized", name)
		}
	}
	file := filepath.Join(t.TempDir(), "recovery.env")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `. "$0"; printf %s "$RESTIC_PASSWORD"`, file).Output()
	if err != nil || string(out) != want.Repository.Password {
		t.Errorf("a shell reads %q, %v", out, err)
	}
}

// The first release with backups wrote this.
func TestStoredFormat(t *testing.T) {
	got, err := Parse("RESTIC_PASSWORD='P'\nRESTIC_REPOSITORY='sftp:a@b:/c'\nSKEP_SSH_HOSTS='aA=='\nSKEP_SSH_KEY='aw=='\nSKEP_STATE_KEY='S'\n")
	want := &skep.BackupRepository{Location: "sftp:a@b:/c", Password: "P", SshKey: "k", SshHosts: "h"}
	if err != nil || got.StateKey != "S" || !proto.Equal(got.Repository, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestVariablesAreReadOrRefused(t *testing.T) {
	for _, line := range []string{"A=x/+y=", "export A=x/+y=", `A = "x/+y="`, "A='x/+y=' # note", "A=x/+y=\nA='x/+y='"} {
		if got, err := ParseVariables(line); err != nil || got["A"] != "x/+y=" {
			t.Errorf("%q: got %q, %v", line, got, err)
		}
	}
	for _, line := range []string{
		"A=hush$x", `A="hush$x"`, "A=hush hush", "A='hush", "A=‘hush’", "A: hush", "A=hush\nA=other", "A\x00=\x00hush", "A=hush\xff",
	} {
		if got, err := ParseVariables(line); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: got %q, %v", line, got, err)
		}
	}
	if _, err := Parse("RESTIC_PASSWORD=p\nRESTIC_REPOSITORY=/r"); err == nil {
		t.Error("a file without the key of the state was accepted")
	}
}
