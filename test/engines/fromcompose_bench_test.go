package engines

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestFromComposeNumbers compares the downtime of docs/move-from-compose.md with that of docker compose down and up -d.
// docs/reference/performance.md has the method.
func TestFromComposeNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-from-compose runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/from_compose.txtar"})
	p.Cmds["compare-downtimes"] = compareDowntimes
	testscript.Run(t, p)
}

// compareDowntimes implements "compare-downtimes". Each round has a new project and a new image.
func compareDowntimes(ts *testscript.TestScript, _ bool, _ []string) {
	ts.Setenv("MIB", cmp.Or(os.Getenv("BENCH_MIB"), "500"))
	var ours, theirs, extra, preparing []float64
	for round := range must(strconv.Atoi(cmp.Or(os.Getenv("BENCH_ROUNDS"), "3"))) {
		ts.Setenv("COMPOSE_PROJECT_NAME", fmt.Sprint("shop", round))
		ts.Setenv("VERSION", strconv.Itoa(round))
		ts.Check(ts.Exec("sh", "../begin.sh"))
		theirs = append(theirs, downtimeOf(ts, "docker-compose down && docker-compose up -d"))

		began := time.Now()
		ts.Check(ts.Exec("sh", "../follow.sh", "1"))
		preparing = append(preparing, time.Since(began).Seconds())
		ours = append(ours, downtimeOf(ts, "date >>data/log && sh ../follow.sh '[23]'"))
		extra = append(extra, ours[round]-theirs[round])
		ts.Check(ts.Exec("sh", "../end.sh"))
	}
	fmt.Printf("result: downtime with an image of %s MiB, s: the guide %s  down and up -d %s  difference %s\n",
		ts.Getenv("MIB"), medianAndRange(ours), medianAndRange(theirs), medianAndRange(extra))
	fmt.Printf("result: step 1, while the site serves, s: %s\n", medianAndRange(preparing))
}

// downtimeOf returns the longest time between two good answers of the site while a command line runs, in seconds.
func downtimeOf(ts *testscript.TestScript, command string) float64 {
	v := &visitor{
		client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Second},
		url:    "http://" + net.JoinHostPort(ts.Getenv("ADDRESS1"), "8080") + "/version", page: regexp.MustCompile(`^version (\w+)`),
	}
	v.start(ts, func(int64) time.Duration { return benchVisitInterval })
	defer v.stop()
	servesSince := func(t time.Time) visits {
		return v.takeUntil(ts, func(r visits) bool { return len(r.since(t).showing(ts.Getenv("VERSION"))) >= settledVisits })
	}
	record := servesSince(time.Now())
	ts.Check(ts.Exec("sh", "-c", command))
	return append(record, servesSince(time.Now())...).gap().Seconds()
}
