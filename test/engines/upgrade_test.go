package engines

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

const (
	// latestRelease is the commit of 0.13.0.
	latestRelease = "a304f41a"
	// release12 is that of 0.12.0, the last release whose swarms had no encryption.
	release12 = "ee4afd1c"
)

// TestUpgrade runs the scripts that start with the programs of the latest release, which are in $RELEASE.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	runUpgrades(t, latestRelease, must(filepath.Glob("testdata/upgrade/*.txtar")))
}

// TestUpgradeFrom12 does the same for a single manager that skips a release.
func TestUpgradeFrom12(t *testing.T) {
	t.Parallel()
	runUpgrades(t, release12, must(filepath.Glob("testdata/upgrade12/*.txtar")))
}

func runUpgrades(t *testing.T, commit string, scripts []string) {
	release := releasedBinaries(t, commit)
	p := params(t, scripts)
	withEngines := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("RELEASE", release)
		return withEngines(env)
	}
	testscript.Run(t, p)
}

// releasedBinaries returns a directory with the programs of a commit. It builds them unless make has.
func releasedBinaries(t *testing.T, commit string) string {
	t.Helper()
	cached := filepath.Join(os.Getenv("SKEP_CACHE"), "release-"+commit)
	if _, err := os.Stat(filepath.Join(cached, "swarmd")); err == nil { // written last
		return cached
	}
	dir := t.TempDir()
	const build = `git -C ../.. archive "$1" | tar -x -C "$2" && go build -C "$2" -buildvcs=false -o bin/ ./cmd/swarmd ./cmd/swarmctl`
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", build, "sh", commit, dir).CombinedOutput(); err != nil {
		t.Fatalf("build commit %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "bin")
}
