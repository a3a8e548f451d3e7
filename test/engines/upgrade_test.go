package engines

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// The commits of releases 0.4.0 to 0.12.0.
const (
	release4  = "9888c0d3"
	release5  = "b2929b82"
	release6  = "cea8cf2d"
	release7  = "116bc313"
	release8  = "da862be5"
	release9  = "b89061fa"
	release10 = "16e7d66e"
	release11 = "59bb0a97"
	release12 = "ee4afd1c"
)

// latestRelease is the only one of these that the release check builds. Tests with the others belong to the soak.
const latestRelease = release12

// TestUpgrade runs the scripts that start with the programs of a release, which are in $RELEASE.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	upgradeFromEach(t, latestRelease)
}

func upgradeFromEach(t *testing.T, commits ...string) {
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			upgradeFrom(t, commit)
		})
	}
}

func upgradeFrom(t *testing.T, commit string) {
	release := releasedBinaries(t, commit)
	since5 := commit != release4
	since6 := since5 && commit != release5
	since8 := since6 && commit != release6 && commit != release7
	var paths []string
	for name, applies := range map[string]bool{
		"projects": true, "data": true, "firewall": since5, "checks": since6, "sites": since8, "rabbitmq": commit == release8,
		"devices": commit == release8, "late_disk": commit == release9, "late_address": commit == release9,
		"images": commit == release10, "exposed_targets": commit == release10, "going_back": commit == release10,
		"networks": commit == release10, "routes": commit == release10, "scattered": commit == release11,
		"moved": commit == release11,
	} {
		if applies {
			paths = append(paths, "testdata/upgrade/"+name+".txtar")
		}
	}
	p := params(t, paths)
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
