//go:build slow

package engines

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestAutomaticUpdateNumbers measures how long a visitor waits in a good automatic update, and in a restart.
// BENCH_MIB overrides the size of the uploads.
func TestAutomaticUpdateNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-update runs it; use an idle machine")
	}
	p := nightParams(t, nightScript(t, "numbers", "numbers", "FILES=compose.yaml:uploads.yaml"))
	p.Cmds["compare-waits"] = compareWaits
	testscript.Run(t, p)
}

// interruption is a command that makes visitors wait, with the longest wait of each round in seconds.
type interruption struct {
	name             string
	command          []string
	waits            []float64
	requests, failed int
}

// compareWaits implements "compare-waits". The site runs version 1.
func compareWaits(ts *testscript.TestScript, _ bool, _ []string) {
	mib := cmp.Or(os.Getenv("BENCH_MIB"), "2048")
	ts.Check(ts.Exec("fill", mib))
	ts.Check(ts.Exec("swarmctl", "backup", "run"))
	interruptions := []*interruption{
		{name: "automatic update", command: []string{"sh", "-c", "fill 48 && night $VERSION"}},
		{name: "restart web", command: []string{"swarmctl", "restart", "web"}},
		{name: "restart", command: []string{"swarmctl", "restart"}},
	}
	for round := range must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_ROUNDS"), "3"))) {
		ts.Setenv("VERSION", strconv.Itoa(round+2))
		for _, i := range interruptions {
			i.measure(ts)
		}
	}
	for _, i := range interruptions {
		fmt.Printf("result: %5s MiB  longest wait in %-16s %s s, %d of %d requests failed\n",
			mib, i.name, medianAndRange(i.waits), i.failed, i.requests)
	}
}

func (i *interruption) measure(ts *testscript.TestScript) {
	visitor := ts.Value(appSiteKey{}).(*appSite).visitor
	began := time.Now()
	ts.Check(ts.Exec(i.command[0], i.command[1:]...))
	returned := time.Now()
	record := visitor.takeUntil(ts, func(r visits) bool {
		return len(r.since(returned).showing(ts.Getenv("VERSION"))) >= settledVisits
	})
	// The gap also counts the time in which requests failed at once.
	wait := max(slices.Max(record.durations()), record.gap())
	ts.Logf("%s: the longest wait was %.1f s\n%s", i.name, wait.Seconds(), record.timeline(began))
	i.waits = append(i.waits, wait.Seconds())
	i.requests += len(record)
	i.failed += len(record.showing(siteDown))
}
