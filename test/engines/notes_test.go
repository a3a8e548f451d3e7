//go:build slow

package engines

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// notesTimeout is longer than the proxy holds a request.
const notesTimeout = 2 * time.Minute

// author uses the application in testdata/apps/notes as a browser would. After each page it loads the page's asset,
// posts a note with an upload, and opens a WebSocket.
type author struct {
	*visitor

	posted atomic.Int64 // numbers the notes

	notesMu      sync.Mutex
	acknowledged []string           // the IDs of notes
	switches     map[[2]string]bool // the versions of a page and of the server that lacked its asset
}

// newAuthor returns an author who uses HTTP/2, as browsers do. With HTTP/1.1, a Traefik that is short of CPU time sometimes
// cuts off the answer to a POST, also without Skep (https://go.dev/issue/40747).
func newAuthor(ts *testscript.TestScript, page string, timeout time.Duration) *author {
	v := newVisitor(ts, ts.Getenv("ADDRESS1"), "https://notes.example/", page, timeout)
	v.client.Transport.(*http.Transport).ForceAttemptHTTP2 = true
	return &author{visitor: v}
}

// writeNotes implements "write-notes VERSION", which starts an author as the script's visitor.
func writeNotes(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: write-notes VERSION")
	}
	a := newAuthor(ts, `release (\w+)`, notesTimeout)
	a.switches = map[[2]string]bool{}
	a.browse = a.use
	a.start(ts, appPace)
	site := ts.Value(appSiteKey{}).(*appSite)
	site.author, site.visitor, site.version = a, a.visitor, args[0]
}

// use gets the page. It sends the further requests at once, so that each kind meets the gap of an update.
func (a *author) use(ctx context.Context) (string, error) {
	version, err := a.getVersion(ctx)
	if err != nil {
		return "", err
	}
	var failures [3]error
	var requests sync.WaitGroup
	requests.Go(func() { failures[0] = a.loadAsset(ctx, version) })
	requests.Go(func() { _, failures[1] = a.post(ctx) })
	requests.Go(func() { failures[2] = a.openWebSocket(ctx) })
	requests.Wait()
	return version, errors.Join(failures[:]...)
}

func (a *author) send(ctx context.Context, method, path, body string) (string, error) {
	response, err := a.client.Do(must(http.NewRequestWithContext(ctx, method, a.url+path, strings.NewReader(body))))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return string(answer), fmt.Errorf("%s: %.60q", response.Status, answer)
	}
	return string(answer), err
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// loadAsset accepts that the last pages of a version ask its successor, but not that the versions take turns.
func (a *author) loadAsset(ctx context.Context, version string) error {
	answer, err := a.send(ctx, http.MethodGet, "assets/"+digest(version)+".css", "")
	other, missing := strings.CutPrefix(answer, "not found in release ")
	if missing && a.switchedFrom(version, other) {
		return nil
	}
	return err
}

// switchedFrom records a change of version, and reports false if the opposite one was seen since "check-notes".
func (a *author) switchedFrom(old, next string) bool {
	a.notesMu.Lock()
	defer a.notesMu.Unlock()
	a.switches[[2]string{old, next}] = true
	return !a.switches[[2]string{next, old}]
}

func uploadFor(id string) string { return strings.Repeat(id, 1000) }

// post stores a new note, and returns the answer.
func (a *author) post(ctx context.Context) (string, error) {
	id := fmt.Sprintf("N%025d", a.posted.Add(1))
	answer, err := a.send(ctx, http.MethodPost, "notes/"+id, uploadFor(id))
	if err != nil {
		return "", err
	}
	a.notesMu.Lock()
	defer a.notesMu.Unlock()
	a.acknowledged = append(a.acknowledged, id)
	return answer, nil
}

func (a *author) openWebSocket(ctx context.Context) error {
	request := must(http.NewRequestWithContext(ctx, http.MethodGet, a.url+"live", nil))
	request.Header = http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"},
		"Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="},
	}
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("%s for a WebSocket", response.Status)
	}
	return nil
}

// checkNotes implements "check-notes": each acknowledged note is stored once, with its whole upload.
func checkNotes(ts *testscript.TestScript, _ bool, _ []string) {
	a := ts.Value(appSiteKey{}).(*appSite).author
	a.notesMu.Lock()
	acknowledged := slices.Clone(a.acknowledged)
	clear(a.switches)
	a.notesMu.Unlock()
	stored, err := a.send(context.Background(), http.MethodGet, "notes", "")
	ts.Check(err)
	for _, id := range acknowledged {
		if n := strings.Count(stored, id+" "+digest(uploadFor(id))); n != 1 {
			ts.Fatalf("note %s is stored %d times with its upload", id, n)
		}
	}
	ts.Logf("%d acknowledged notes are stored once", len(acknowledged))
}
