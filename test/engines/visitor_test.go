package engines

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/internal/testing/script"
)

// visitPace returns the time until the next request, given how many earlier ones are still open.
type visitPace func(open int64) time.Duration

// visitor requests one page again and again, whether or not earlier requests have been answered.
type visitor struct {
	client *http.Client
	url    string
	page   *regexp.Regexp // matches a good page; its first group is the version
	stop   func()
	// browse sends the requests of one visit, and returns the site's version. By default it gets the page.
	browse func(ctx context.Context) (version string, err error)

	mu      sync.Mutex
	pending []<-chan visit // in the order of their start
}

// startVisitor waits until the proxy at address serves the page, and then visits it until the script ends.
func startVisitor(ts *testscript.TestScript, address, url, page string, pace visitPace, timeout time.Duration) *visitor {
	v := newVisitor(ts, address, url, page, timeout)
	v.start(ts, pace)
	return v
}

func newVisitor(ts *testscript.TestScript, address, url, page string, timeout time.Duration) *visitor {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ts.ReadFile(ts.Getenv("WORK") + "/root.pem")))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address+":443")
		},
	}
	v := &visitor{client: &http.Client{Transport: transport, Timeout: timeout}, url: url, page: regexp.MustCompile(page)}
	v.browse = v.getVersion
	return v
}

func (v *visitor) start(ts *testscript.TestScript, pace visitPace) {
	script.Poll(ts, 2*time.Minute, func() string { return v.request(context.Background()).failure })

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { v.run(ctx, pace) })
	v.stop = func() {
		cancel()
		running.Wait()
		v.client.CloseIdleConnections()
	}
	ts.Defer(v.stop)
}

func (v *visitor) run(ctx context.Context, pace visitPace) {
	var requests sync.WaitGroup
	defer requests.Wait()
	var open atomic.Int64
	for {
		done := make(chan visit, 1)
		v.mu.Lock()
		v.pending = append(v.pending, done)
		v.mu.Unlock()
		pause := pace(open.Load())
		open.Add(1)
		requests.Go(func() {
			defer open.Add(-1)
			done <- v.request(ctx)
		})
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

func (v *visitor) request(ctx context.Context) visit {
	began := time.Now()
	version, err := v.browse(ctx)
	if err != nil {
		return visit{began: began, ended: time.Now(), failure: err.Error()}
	}
	return visit{began: began, ended: time.Now(), version: version}
}

func (v *visitor) getVersion(ctx context.Context) (string, error) {
	response, err := v.client.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, v.url, nil)))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	match := v.page.FindSubmatch(body)
	if response.StatusCode != http.StatusOK || match == nil {
		return "", fmt.Errorf("%s: %.60q", response.Status, body)
	}
	return string(match[1]), nil
}

// take waits for the requests that have started since its last call, and returns them.
func (v *visitor) take() visits {
	v.mu.Lock()
	pending := v.pending
	v.pending = nil
	v.mu.Unlock()
	var record visits
	for _, done := range pending {
		record = append(record, <-done)
	}
	return record
}

// takeUntil collects requests until there are enough.
func (v *visitor) takeUntil(ts *testscript.TestScript, enough func(visits) bool) visits {
	var record visits
	ts.Check(eventually(2*time.Minute, func() error {
		record = append(record, v.take()...)
		if !enough(record) {
			return fmt.Errorf("the visitor is still waiting:\n%s", record.timeline(time.Now()))
		}
		return nil
	}))
	return record
}
