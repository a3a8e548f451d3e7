package restic

import (
	"os"
	"strings"
	"testing"

	"skep/api/skep"
)

// fakeProgram puts a script into the PATH as restic, and returns the directory in which it runs.
func fakeProgram(t *testing.T, version, script string) string {
	t.Helper()
	dir := t.TempDir()
	const start = "#!/bin/sh\ncd \"${0%/*}\"\nif [ \"$1\" = version ]; then exec cat version; fi\n"
	must(t, os.WriteFile(dir+"/restic", []byte(start+script), 0o755))
	must(t, os.WriteFile(dir+"/version", []byte("restic "+version+" compiled with go1.18.1 on linux/amd64\n"), 0o600))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func TestSystemProgramMustOpenCurrentRepositories(t *testing.T) {
	r := Repository{BackupRepository: &skep.BackupRepository{}}
	for version, tooOld := range map[string]bool{"0.9.6": true, "0.12.1": true, "unknown": false, "0.14.0": false, "0.19.0-dev": false, "1.0.0": false} {
		fakeProgram(t, version, `[ "$2" = init ] || { echo "Fatal: unsupported repository version" >&2; exit 1; }`)
		_, openErr := r.Probe(t.Context())
		for _, err := range []error{r.Create(t.Context()), openErr} {
			refused := err != nil && strings.Contains(err.Error(), "need 0.14 or later")
			if refused != tooOld {
				t.Errorf("%s: got %v", version, err)
			}
		}
	}
}

func TestCertificatesReachAProgramThatIgnoresTheVariable(t *testing.T) {
	fakeProgram(t, "0.14.0", `echo "$*"`)
	r := Repository{BackupRepository: &skep.BackupRepository{Env: map[string]string{"RESTIC_CACERT": "/etc/nas.pem"}}}
	if out, err := r.output(t.Context(), "snapshots"); err != nil || !strings.Contains(string(out), "--cacert /etc/nas.pem") {
		t.Errorf("got %q and %v", out, err)
	}
}
