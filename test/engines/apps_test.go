//go:build slow

package engines

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

const (
	appVisitInterval = 200 * time.Millisecond
	appVisitTimeout  = 20 * time.Second // allows for a busy machine
	// longestGateWait is how long a deploy may keep visitors from a version that has not answered well.
	longestGateWait = 40 * time.Second
	// visitsAfterStep is how many requests a step waits for after its command. The next step judges the later ones.
	visitsAfterStep = 10
)

// TestApps runs real applications behind the HTTPS example, while a visitor judges each step. With -short, the scripts
// end at "[short] stop". docs/contributing/testing.md describes their commands.
func TestApps(t *testing.T) {
	t.Parallel()
	testscript.Run(t, appParams(t, must(filepath.Glob("testdata/apps/*.txtar"))))
}

// TestAppsOnThreeMachines is TestApps with the proxy, the site and the leader on different machines.
func TestAppsOnThreeMachines(t *testing.T) {
	t.Parallel()
	testscript.Run(t, appParams(t, must(filepath.Glob("testdata/apps/machines/*.txtar"))))
}

func appParams(t *testing.T, paths []string) testscript.Params {
	p := paramsWith(t, paths, usesNftables() || prefersNftables())
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		if err := setup(env); err != nil {
			return err
		}
		setupApp(env)
		return nil
	}
	p.Cmds["load-images"] = loadAppImages
	p.Cmds["visit"] = visitApp
	p.Cmds["write-notes"] = writeNotes
	p.Cmds["check-notes"] = checkNotes
	p.Cmds["step"] = stepApp
	return p
}

// appSite is the state of a script's site.
type appSite struct {
	// slowestAnswer limits the requests that do not wait for an undo. If it is zero, only the visitor's timeout does.
	slowestAnswer time.Duration

	t       testing.TB
	visitor *visitor
	author  *author
	version string // after the last step
}

type appSiteKey struct{}

func setupApp(env *testscript.Env) {
	t := env.T().(testing.TB)
	env.Values[appSiteKey{}] = &appSite{t: t}
	engines := env.Values[scriptEngines{}].([]*Engine)
	if hasIPVS() || engines[0].settings[backendKey] == nftables || isWithoutIPVS(env) {
		return
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, e := range engines {
		running.Go(func() {
			forwardVirtualIPs(ctx, e, filepath.Join(env.WorkDir, "api.sock"), func(err error) { t.Log(err) })
		})
	}
	env.Defer(func() {
		cancel()
		running.Wait()
	})
}

// loadAppImages implements "load-images NAME:TAG…", which gives the engines images of tools/build-app-images.
func loadAppImages(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: load-images NAME:TAG…")
	}
	for _, reference := range args {
		name, _, _ := strings.Cut(reference, ":")
		path := filepath.Join(os.Getenv("SKEP_CACHE"), "apps", name)
		layer, err := os.ReadFile(path + ".tar")
		if err != nil {
			ts.Fatalf("%v: run `make test-apps` at the root, which builds the images first", err)
		}
		changes := strings.Split(strings.TrimSpace(ts.ReadFile(path+".changes")), "\n")
		// Only an engine can read the instructions.
		image, engines := registryHost+"/"+reference, ts.Value(scriptEngines{}).([]*Engine)
		ts.Check(engines[0].Import(image, layer, changes...))
		_, err = engines[0].dockerWithin(importLimit, nil, []string{"push", "--quiet", image})
		ts.Check(err)
		ts.Check(pull(image, engines[1:]))
	}
}

// outlastedHold reports whether the proxy has given up on a request that an automatic update held for minutes.
func (v visit) outlastedHold() bool {
	return strings.HasPrefix(v.failure, "503 ") && v.ended.Sub(v.began) > 2*time.Minute
}

// appPace slows down while requests are open. At a fixed rate, the visitor would overload the site on a busy machine.
func appPace(open int64) time.Duration { return time.Duration(1+open) * appVisitInterval }

// visitApp implements "visit URL PATTERN VERSION", which starts the visitor. It connects to $EDGE, or else to host 1.
func visitApp(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: visit URL PATTERN VERSION")
	}
	site := ts.Value(appSiteKey{}).(*appSite)
	address := cmp.Or(ts.Getenv("EDGE"), ts.Getenv("ADDRESS1"))
	site.visitor = startVisitor(ts, address, args[0], args[1], appPace, appVisitTimeout+longestGateWait)
	site.version, site.slowestAnswer = args[2], appVisitTimeout
}

// stepApp implements "[!] step seamless|held|patient|disruptive VERSION PROGRAM ARG…". A step that goes wrong fails the test but does
// not end the script, so that one long run reports all of them.
func stepApp(ts *testscript.TestScript, mustFail bool, args []string) {
	if len(args) < 3 || !slices.Contains([]string{"seamless", "held", "patient", "disruptive"}, args[0]) {
		ts.Fatalf("usage: [!] step seamless|held|patient|disruptive VERSION PROGRAM ARG…")
	}
	site := ts.Value(appSiteKey{}).(*appSite)
	step := visitedStep{began: time.Now(), before: site.version, after: args[1], disruptive: args[0] == "disruptive"}
	err := ts.Exec(args[2], args[3:]...)
	step.returned = time.Now()
	record := site.visitor.takeUntil(ts, func(r visits) bool { return len(r.since(step.returned)) >= visitsAfterStep })
	waitsForUndo := args[0] == "held" && mustFail
	if !waitsForUndo && site.slowestAnswer > 0 {
		record = record.failingBeyond(site.slowestAnswer)
	}
	site.version = record[len(record)-1].saw()
	ts.Logf("[visitor; the command took %.1f s, with at most %.1f s between good answers]\n%s",
		step.returned.Sub(step.began).Seconds(), record.gap().Seconds(), record.timeline(step.began))

	fail := func(reason string) {
		ts.Logf("FAIL: %s", reason)
		site.t.Errorf("step %s: %s", strings.Join(args, " "), reason)
	}
	forbidden := record.where(step.forbids)
	if args[0] == "patient" {
		forbidden = slices.DeleteFunc(forbidden, visit.outlastedHold)
	}
	excused := args[0] == "held" && forbidden.droppedTogether()
	if len(forbidden) > 0 && !excused {
		fail("the visitor must not have seen:\n" + forbidden.timeline(step.began))
	}
	switch {
	case mustFail && err == nil:
		fail("the command reported success")
	case !mustFail && err != nil:
		fail(err.Error())
	case !mustFail && strings.Contains(ts.ReadFile("stdout")+ts.ReadFile("stderr"), "Warning:"):
		fail("the command printed a warning in healthy use")
	}
}
