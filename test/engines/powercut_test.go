//go:build slow

package engines

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

const (
	shopURL         = "https://shop.example/"
	visitsPerMinute = 480
)

// TestPowerCuts cuts the power of machines under requests from outside, and repairs the site with the commands that
// Skep and its guides print. With -v, the lines with "result:" have the figures of docs/reference/performance.md.
func TestPowerCuts(t *testing.T) {
	t.Parallel()
	read := func(name string) []byte { return must(os.ReadFile("testdata/powercut/" + name + ".txtar")) }
	var paths []string
	for _, name := range []string{"three", "two"} {
		path := filepath.Join(t.TempDir(), name+".txtar")
		if err := os.WriteFile(path, slices.Concat(read("setup"), read(name), read("shared")), 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	p := params(t, paths)
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Values[appSiteKey{}] = &appSite{t: env.T().(testing.TB)}
		return setup(env)
	}
	p.Cmds["cut-power"] = cutPower
	p.Cmds["visit"] = visitShop
	p.Cmds["tally"] = tallyVisits
	p.Cmds["websocket"] = echoThroughWebSocket
	testscript.Run(t, p)
}

// cutPower implements "cut-power HOST". The link goes first, so that no peer sees a connection close.
func cutPower(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: cut-power HOST")
	}
	ts.Check(ts.Exec("on-"+args[0], "ip", "link", "set", "eth0", "down"))
	swarmd := must(strconv.Atoi(strings.TrimSpace(ts.ReadFile(args[0] + ".pid"))))
	ts.Check(syscall.Kill(swarmd, syscall.SIGKILL))
	engine(ts, false, []string{"kill", args[0]})
}

// visitShop implements "visit ADDRESS". It returns once the visitor gets the row "order", with a valid certificate.
func visitShop(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: visit ADDRESS")
	}
	pace := func(int64) time.Duration { return time.Minute / visitsPerMinute }
	v := startVisitor(ts, args[0], shopURL, "(order)", pace, appVisitTimeout)
	v.takeUntil(ts, hasRecovered)
	ts.Value(appSiteKey{}).(*appSite).visitor = v
}

func hasRecovered(r visits) bool {
	return len(r) >= visitsAfterStep && len(r[len(r)-visitsAfterStep:].showing(siteDown)) == 0
}

// tallyVisits implements "tally survived|recovered EVENT", which ends a visit. A site has survived if under 2% of the
// requests of the first minute have failed.
func tallyVisits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 || (args[0] != "survived" && args[0] != "recovered") {
		ts.Fatalf("usage: tally survived|recovered EVENT")
	}
	site, mustSurvive := ts.Value(appSiteKey{}).(*appSite), args[0] == "survived"
	defer site.visitor.stop()
	var record visits
	if mustSurvive {
		record = site.visitor.takeUntil(ts, func(r visits) bool { return len(r) >= visitsPerMinute })[:visitsPerMinute]
	} else {
		record = site.visitor.takeUntil(ts, hasRecovered)
	}
	failed := record.showing(siteDown)
	var span, slowest time.Duration
	if len(failed) > 0 {
		span = failed[len(failed)-1].began.Sub(failed[0].began)
	}
	for _, v := range record.showing("order") {
		slowest = max(slowest, v.ended.Sub(v.began))
	}
	site.t.Logf("result: %s: %d of %d requests failed, within %.1f s; the slowest answer took %.1f s",
		args[1], len(failed), len(record), span.Seconds(), slowest.Seconds())
	if mustSurvive && 100*len(failed) >= 2*len(record) {
		site.t.Errorf("%s: too many requests failed:\n%s", args[1], record.timeline(record[0].began))
	}
}

// echoThroughWebSocket implements "websocket", which uses the visitor's address.
func echoThroughWebSocket(ts *testscript.TestScript, _ bool, _ []string) {
	site := ts.Value(appSiteKey{}).(*appSite)
	request := must(http.NewRequestWithContext(site.t.Context(), http.MethodGet, shopURL+"socket", nil))
	request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	response, err := site.visitor.client.Transport.RoundTrip(request)
	ts.Check(err)
	defer response.Body.Close()
	socket, upgraded := response.Body.(io.ReadWriter)
	if !upgraded {
		ts.Fatalf("the upgrade got %s", response.Status)
	}
	// The socket must outlast the proxy's limit for idle connections.
	site.visitor.takeUntil(ts, func(r visits) bool { return len(r) >= 3*visitsAfterStep })
	_, err = io.WriteString(socket, "ping")
	ts.Check(err)
	if echo, err := io.ReadAll(io.LimitReader(socket, 4)); string(echo) != "ping" {
		ts.Fatalf("the socket returned %q: %v", echo, err)
	}
}
