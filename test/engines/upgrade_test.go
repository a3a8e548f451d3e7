package engines

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// The commits of releases 0.4.0 to 0.7.0.
const release4, release5, release6, release7 = "9888c0d3", "b2929b82", "cea8cf2d", "116bc313"

// TestUpgrade runs the scripts that start with the programs of a release, which are in $RELEASE.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{release4, release5, release6, release7} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			upgradeFrom(t, commit)
		})
	}
}

func upgradeFrom(t *testing.T, commit string) {
	release := releasedBinaries(t, commit)
	scripts := map[string]int{"projects": 1, "data": 2}
	if commit != release4 {
		scripts["firewall"] = 2
	}
	since6 := commit != release4 && commit != release5
	if since6 {
		scripts["checks"] = 1
	}
	for name, engines := range scripts {
		p := paramsWithEngines(t, []string{"testdata/upgrade/" + name + ".txtar"}, engines)
		withEngines, otherCondition := p.Setup, p.Condition
		p.Setup = func(env *testscript.Env) error {
			env.Setenv("RELEASE", release)
			return withEngines(env)
		}
		p.Condition = func(name string) (bool, error) {
			switch name {
			case "release4":
				return commit == release4, nil
			case "since6":
				return since6, nil
			}
			return otherCondition(name)
		}
		testscript.Run(t, p)
	}
}

// releasedBinaries returns a directory with the programs of a commit. It builds them unless "make test-upgrade" has.
func releasedBinaries(t *testing.T, commit string) string {
	t.Helper()
	cached := filepath.Join(os.Getenv("SKEP_CACHE"), "release-"+commit)
	if _, err := os.Stat(filepath.Join(cached, "api")); err == nil { // written last
		return cached
	}
	dir := t.TempDir()
	const build = `git -C ../.. archive "$1" | tar -x -C "$2" && go build -C "$2" -buildvcs=false -o bin/ ./cmd/swarmd ./cmd/swarmctl`
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", build, "sh", commit, dir).CombinedOutput(); err != nil {
		t.Fatalf("build commit %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "bin")
}
