package engines

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestRestartNumbers compares how long services with host settings take to return after a restart of Docker with
// the same project under Compose, and measures the hand-over of a container's files. docs/contributing/benchmarks.md
// has the method.
func TestRestartNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-restart runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/restart.txtar"})
	p.Cmds["compare-restarts"] = compareRestarts
	p.Cmds["time-hand-overs"] = timeHandOvers
	testscript.Run(t, p)
}

// compareRestarts implements "compare-restarts", which runs a project on engine 1 with Skep, and on engine 2 with Compose.
func compareRestarts(ts *testscript.TestScript, _ bool, _ []string) {
	services := must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_SERVICES"), "30")))
	project := []byte("name: home\nservices:\n")
	for i := range services {
		project = fmt.Appendf(project, "  app%d: {image: %q, restart: always, devices: [/dev/fuse]}\n", i, image)
	}
	ts.Check(os.WriteFile(ts.MkAbs("compose.yaml"), project, 0o600))
	engines := ts.Value(scriptEngines{}).([]*Engine)
	ts.Check(ts.Exec("swarmctl", "up"))
	ts.Check(ts.Exec("env", "DOCKER_HOST=unix://"+engines[1].Socket, "docker-compose", "up", "-d"))

	var ours, theirs, ratios []float64
	for round := range must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_ROUNDS"), "3"))) {
		theirs = append(theirs, timeRestart(ts, engines[1], services).Seconds())
		ours = append(ours, timeRestart(ts, engines[0], services).Seconds())
		ratios = append(ratios, ours[round]/theirs[round])
		ts.Check(ts.Exec("swarmctl", "up")) // waits until the tasks have settled
	}
	fmt.Printf("result: %d services after a restart of Docker, s: Skep %s  Compose %s  ratio %s\n",
		services, medianAndRange(ours), medianAndRange(theirs), medianAndRange(ratios))
}

// timeRestart returns the time from the signal to dockerd until the last of its containers has started again.
func timeRestart(ts *testscript.TestScript, e *Engine, containers int) time.Duration {
	began := time.Now()
	ts.Check(e.Restart())
	var running []string
	for deadline := began.Add(5 * time.Minute); len(running) < containers; time.Sleep(smallPoll) {
		if time.Now().After(deadline) {
			ts.Fatalf("%d of %d containers run on %s", len(running), containers, e.Name)
		}
		running = strings.Fields(must(e.Docker(nil, "ps", "--quiet")))
	}
	var longest time.Duration
	starts := must(e.Docker(nil, append([]string{"inspect", "--format", "{{.State.StartedAt}}"}, running...)...))
	for at := range strings.FieldsSeq(starts) {
		longest = max(longest, must(time.Parse(time.RFC3339Nano, at)).Sub(began))
	}
	return longest
}

// timeHandOvers implements "time-hand-overs", which compares the downtime after a crash of each service of the project
// "layers" with that of the service "plain", which gets no files.
func timeHandOvers(ts *testscript.TestScript, _ bool, _ []string) {
	e := ts.Value(scriptEngines{}).([]*Engine)[0]
	for _, c := range []struct{ service, layer string }{
		{"layers_empty", "an empty layer"}, {"layers_large", "1 GB"}, {"layers_many", "50,000 files"},
	} {
		var added []float64
		for range must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_ROUNDS"), "3"))) {
			without := timeCrash(ts, e, "plain")
			added = append(added, (timeCrash(ts, e, c.service) - without).Seconds())
		}
		fmt.Printf("result: the hand-over of %s adds to a restart, s: %s\n", c.layer, medianAndRange(added))
	}
}

// timeCrash lets the container of a service crash, and returns the time from its exit until the next one has started.
func timeCrash(ts *testscript.TestScript, e *Engine, service string) time.Duration {
	running := func() string {
		return strings.TrimSpace(must(e.Docker(nil, "ps", "--quiet", "--filter", "label=com.docker.swarm.service.name="+service)))
	}
	timeOf := func(container, field string) time.Time {
		return must(time.Parse(time.RFC3339Nano, strings.TrimSpace(must(e.Docker(nil, "inspect", "--format", field, container)))))
	}
	old := running()
	_, _ = e.Docker(nil, "exec", old, "/peer", "get", "http://127.0.0.1:8080/crash/1") // it gets no answer
	next := old
	for deadline := time.Now().Add(time.Minute); next == old || next == ""; next = running() {
		if time.Now().After(deadline) {
			ts.Fatalf("%s has no new container", service)
		}
		time.Sleep(time.Second) // a faster poll would slow the engine down
	}
	return timeOf(next, "{{.State.StartedAt}}").Sub(timeOf(old, "{{.State.FinishedAt}}"))
}
