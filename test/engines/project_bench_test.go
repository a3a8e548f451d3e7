package engines

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestProjectNumbers compares the everyday commands with those of Compose, on the same engine.
// docs/contributing/benchmarks.md has the method.
func TestProjectNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-project runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/project.txtar"})
	p.Cmds["compare-commands"] = compareCommands
	testscript.Run(t, p)
}

// compareCommands implements "compare-commands TITLE COMMAND [AFTER]". In the command lines, $tool is swarmctl or
// docker-compose, each with its own project. AFTER is not timed.
func compareCommands(ts *testscript.TestScript, _ bool, args []string) {
	tools := []string{"swarmctl -p ours", "docker-compose -p theirs"}
	seconds := make([][]float64, len(tools))
	for range must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_ROUNDS"), "3"))) {
		for i, tool := range tools {
			ts.Setenv("tool", tool)
			began := time.Now()
			ts.Check(ts.Exec("sh", "-c", args[1]))
			seconds[i] = append(seconds[i], time.Since(began).Seconds())
			for _, after := range args[2:] {
				ts.Check(ts.Exec("sh", "-c", after))
			}
		}
	}
	fmt.Printf("result: %-32s s: Skep %s  Compose %s\n", args[0]+",", medianAndRange(seconds[0]), medianAndRange(seconds[1]))
}
