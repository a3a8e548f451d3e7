package sim_test

import (
	"errors"
	"flag"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"skep/internal/testing/sim"
)

var (
	seeds = flag.Uint64("seeds", 5, "run `N` seeds")
	first = flag.Uint64("first", 1, "begin with this `SEED`")
	steps = flag.Int("steps", 500, "simulate `N` events per seed")
	seed  = flag.Uint64("seed", 0, "run this `SEED` alone")
	show  = flag.String("show", "", "with -seed: print the script and the changes to tasks matching `REGEXP`")
)

// maxFailures ends a run early. A long run should show every rare fault, but a common one must not fill the log.
const maxFailures = 5

func TestSeeds(t *testing.T) {
	t.Parallel()
	if *seed != 0 {
		script, err := sim.Run(*seed, *steps)
		if *show != "" {
			replay(t, script, regexp.MustCompile(*show))
		}
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	var next atomic.Uint64
	next.Store(*first - 1)
	var failures atomic.Int32
	var all sync.WaitGroup
	for range 2 {
		all.Go(func() {
			for n := next.Add(1); n < *first+*seeds && failures.Load() < maxFailures; n = next.Add(1) {
				if _, err := sim.Run(n, *steps); err != nil {
					failures.Add(1)
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

func TestSeedsThatFoundFaults(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"a failed update whose last attempt lost its node is retried":  1101,
		"an update after an immediate rollback gets a new version":     6202,
		"an update waits for an old task whose node has just returned": 8802,
		"an evicted fallback task keeps its version":                   2711,
		"a scale-down comes before the next step of an update":         5952,
		"a task counts for the spread when its replacement is stopped": 8715,
		"an update whose only task was evicted ends at its deadline":   3069,
		"a standby is replaced when its secret is removed":             2807,
		"an update starts when a node takes a replacement down":        5377,
		"an update pauses when a claim is taken on an excluded node":   7048,
		"a second attempt counts after the old task has exited":        6594,
		"a cancelled drain does not excuse an unplaceable replacement": 4708,
		"an evicted slot with an abandoned standby keeps its version":  8403,
		"a standby excuses no replacement once its node is back":       16001583,
		"a replacement that is lost in a reboot counts as evicted":     6686,
		"an exit just after a node has returned counts as an eviction": 17986249230148,
		"a task may still start after its node has shrunk":             17990000000357,
		"a global update tries nothing while its only node is down":    17990000000305,
		"a global service gets a spec while its only node is down":     17990000010582,
		"an update waits for an old task whose drain has just ended":   17990000010642,
		"a stopped task that exits with 0 redeems no failed update":    17986291300077,
		"a task that waits for a writer notices room beside its data":  17986187580403,
		"a slot that is evicted after two attempts keeps its version":  17986227860170,
		"tasks of one version may differ in their constraints":         17000246,
		"an update starts when a drain replaces its new task":          17000821,
		"an update waits for a silent task that is being drained":      17001466,
		"a standby on a node that is down replaces no task":            100,
	} {
		if _, err := sim.Run(seed, 500); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// replay runs a script and logs the matching lines of the cluster whenever they change.
func replay(t *testing.T, script string, shown *regexp.Regexp) {
	c := sim.NewCluster()
	before := ""
	for line := range strings.Lines(script) {
		c.Draw(t, line)
		var now strings.Builder
		for l := range strings.Lines(c.Text()) {
			if shown.MatchString(l) {
				now.WriteString("    " + l)
			}
		}
		t.Log(strings.TrimSpace(line))
		if now.String() != before {
			before = now.String()
			t.Log("\n" + before)
		}
	}
}

func TestFailureIncludesScriptAndCommand(t *testing.T) {
	t.Parallel()
	var f error = &sim.Failure{Seed: 7, Steps: 3, Err: errors.New("two tasks run in web.1"), Script: "node a\nservice web\n", State: "web.1 t1 on a RUNNING\n"}
	for _, want := range []string{"seed 7, step 3: two tasks run in web.1", "go test ./internal/testing/sim -run TestSeeds -seed 7 -steps 3\n", "node a\nservice web\n", "web.1 t1 on a RUNNING\n"} {
		if !strings.Contains(f.Error(), want) {
			t.Errorf("got %s\nwithout %q", f, want)
		}
	}
}

// BenchmarkStep measures the cost of one event, with all checks.
func BenchmarkStep(b *testing.B) {
	for seed := uint64(1); b.Loop(); seed++ {
		if _, err := sim.Run(seed, *steps); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N**steps), "µs/step")
}

func TestSeedIsDeterministic(t *testing.T) {
	t.Parallel()
	once, _ := sim.Run(7, 200)
	again, _ := sim.Run(7, 200)
	if once != again || once == "" {
		t.Errorf("got\n%s\nand then\n%s", once, again)
	}
}
