//go:build slow

package engines

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// releaseMoveFaults has each kind of fault and each phase at least once.
var releaseMoveFaults = []string{"source-copying", "deploy-stopping", "destination-verifying", "leader-starting", "full", "stall"}

func TestMoveFaults(t *testing.T) {
	t.Parallel()
	runMoveFaults(t, releaseMoveFaults)
}

// TestSoakMoveFaults runs the combinations that TestMoveFaults leaves out.
func TestSoakMoveFaults(t *testing.T) {
	t.Parallel()
	all := slices.Sorted(maps.Keys(moveFaults()))
	runMoveFaults(t, slices.DeleteFunc(all, func(name string) bool { return slices.Contains(releaseMoveFaults, name) }))
}

// moveFaults returns scripts that kill the source's host, the destination's host and the leader in each phase of a move
// that lasts long enough to be hit, that fill the destination's disk, and that stall the engines.
// The simulator covers the other phases.
func moveFaults() map[string]string {
	// The source's link is slow, and the task ignores its stop signal and becomes healthy late.
	const start = "exec swarmctl volume move data --to engine2 --yes --detach\n"
	await := func(state string) string {
		return fmt.Sprintf("until 120s stdout '%s' -- swarmctl volume moves\n", state)
	}
	phases := map[string]string{
		"copying":   await(`copying, .* left`),
		"stopping":  await("stopping the tasks"),
		"verifying": await(`copying, .* left`) + "exec sh add.sh\n" + await(`verifying`),
		"starting":  await("starting the tasks"),
	}
	restart := func(n int) string {
		return fmt.Sprintf("exec sh kill.sh %d\nengine kill %[1]d\nengine start %[1]d\n! exec sh swarmd.sh %[1]d &\n", n)
	}
	scripts := map[string]string{}
	for phase, reach := range phases {
		for name, fault := range map[string]string{
			"source":      restart(1),
			"destination": restart(2),
			"leader":      "exec sh kill.sh 3\n! exec sh swarmd.sh 3 &\n",
			"deploy":      "exec swarmctl service update db --detach --env-add A=1\n",
		} {
			scripts[name+"-"+phase] = start + reach + fault
		}
	}
	// The copy must not finish before the disk is full.
	setRate := func(rate string) string {
		return "exec on-1 tc qdisc change dev eth0 root tbf rate " + rate + " burst 64k latency 100ms\n"
	}
	scripts["full"] = "exec sh small-disk.sh\n" + setRate("1mbit") + start + await(`copying, .* left`) + "exec sh fill.sh\n" +
		setRate("20mbit") + await("not moved: node engine2: its disk is full")
	// Each engine is silent for longer than a move waits without progress.
	scripts["stall"] = setRate("1mbit") + start + await(`copying, .* left`) + "engine stop 1\nengine stop 2\n" +
		await("is down") + "exec sleep 70\nengine continue 1\nengine continue 2\n" + setRate("20mbit") +
		await("ago +(not )?moved") + "! stdout 'not moved'\n"
	return scripts
}

func runMoveFaults(t *testing.T, names []string) {
	t.Helper()
	setup, files, _ := strings.Cut(string(must(os.ReadFile("testdata/move/faults.txtar"))), "# FAULTS\n")
	var paths []string
	dir := t.TempDir()
	for _, name := range names {
		script, ok := moveFaults()[name]
		if !ok {
			t.Fatalf("there is no fault %s", name)
		}
		paths = append(paths, filepath.Join(dir, name+".txtar"))
		if err := os.WriteFile(paths[len(paths)-1], []byte(setup+script+files), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testscript.Run(t, params(t, paths))
}
