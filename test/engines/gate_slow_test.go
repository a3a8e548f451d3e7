//go:build slow

package engines

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestDeployChecksAtGate runs stop-first deploys of a site with a volume, while a visitor reads and writes. The scripts
// have the commands of TestApps.
func TestDeployChecksAtGate(t *testing.T) {
	t.Parallel()
	p := appParams(t, must(filepath.Glob("testdata/gate/*.txtar")))
	p.Cmds["waiting-author"] = startWaitingAuthor
	testscript.Run(t, p)
}

// startWaitingAuthor implements "waiting-author VERSION". Unlike that of "write-notes", its author does not wait for a page before it
// posts a note and opens a WebSocket, so that all three wait at the gate.
func startWaitingAuthor(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: waiting-author VERSION")
	}
	a := newAuthor(ts, `release (\w+)`, notesTimeout)
	a.browse = func(ctx context.Context) (version string, _ error) {
		var failures [3]error
		var requests sync.WaitGroup
		requests.Go(func() { version, failures[0] = a.getVersion(ctx) })
		requests.Go(func() { _, failures[1] = a.post(ctx) })
		requests.Go(func() { failures[2] = a.openWebSocket(ctx) })
		requests.Wait()
		return version, errors.Join(failures[:]...)
	}
	a.start(ts, func(int64) time.Duration { return appVisitInterval })
	site := ts.Value(appSiteKey{}).(*appSite)
	site.author, site.visitor, site.version = a, a.visitor, args[0]
}
