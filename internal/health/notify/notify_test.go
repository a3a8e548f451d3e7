package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/testing/memnet"
	"skep/model"
	"skep/store"
)

type request struct {
	method, body, query string
	header              http.Header
	at                  time.Time
}

// fixture is a leader and a web server in fake time. The path of a URL selects the server's behaviour.
type fixture struct {
	*Server
	t    *testing.T
	wait func(time.Duration)

	lock     sync.Mutex
	problems []*skep.Problem
	reports  int
	requests map[string][]request // by path
	// handlers replace the usual response for a path. They run under the lock.
	handlers map[string]func(http.Header, request) int

	stopLeader func()
}

func run(t *testing.T, test func(*fixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, requests: map[string][]request{}, handlers: map[string]func(http.Header, request) int{}}
		f.wait = func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		}
		network := memnet.New(1)
		listener, err := network.AddHost("web", "10.0.0.2").Listen("tcp", "10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}
		web := &http.Server{Handler: f}
		go web.Serve(listener)
		defer web.Close()
		f.Server = New(Config{
			Store: store.NewLocal(store.Config{Now: time.Now}), Health: f.health, Now: time.Now,
			Dial: network.AddHost("leader", "10.0.0.1").DialContext, Log: slog.New(slog.DiscardHandler),
		})
		f.lead()
		defer func() { f.stopLeader() }()
		test(f)
	})
}

func (f *fixture) lead() {
	ctx, stop := context.WithCancel(f.t.Context())
	var leader sync.WaitGroup
	leader.Go(func() { f.Run(ctx) })
	f.stopLeader = func() {
		stop()
		leader.Wait()
	}
}

func (f *fixture) changeLeader() {
	f.stopLeader()
	f.lead()
}

// handle makes the server respond to the requests for a path with the status that handler returns. From then on,
// take returns only the requests that succeeded.
func (f *fixture) handle(path string, handler func(response http.Header, r request) int) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.handlers[path] = handler
}

func (f *fixture) health(context.Context) *skep.ClusterHealthResponse {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.reports++
	return &skep.ClusterHealthResponse{Problems: f.problems}
}

func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	received, status := request{r.Method, string(body), r.URL.RawQuery, r.Header, time.Now()}, http.StatusOK
	f.lock.Lock()
	if handler := f.handlers[r.URL.Path]; handler != nil {
		status = handler(w.Header(), received)
		w.WriteHeader(status)
	}
	if status == http.StatusOK {
		f.requests[r.URL.Path] = append(f.requests[r.URL.Path], received)
	}
	f.lock.Unlock()
	switch r.URL.Path {
	case "/fail":
		http.Error(w, r.URL.String(), http.StatusInternalServerError)
	case "/hang":
		<-r.Context().Done()
	case "/redirect":
		http.Redirect(w, r, "/ok", http.StatusFound)
	}
}

func (f *fixture) add(name, path string, format skep.Receiver_Format, heartbeat *durationpb.Duration) {
	f.t.Helper()
	r := &skep.AddReceiverRequest{Name: name, Url: "http://10.0.0.2" + path, Format: format, Heartbeat: heartbeat}
	if _, err := f.AddReceiver(f.t.Context(), r); err != nil {
		f.t.Fatal(err)
	}
}

// report makes the health report list problems, and waits for d.
func (f *fixture) report(d time.Duration, problems ...*skep.Problem) {
	f.lock.Lock()
	f.problems = problems
	f.lock.Unlock()
	f.wait(d + time.Second)
}

// take returns the requests for a path since the last call.
func (f *fixture) take(path string) []request {
	f.lock.Lock()
	defer f.lock.Unlock()
	defer delete(f.requests, path)
	return f.requests[path]
}

func (f *fixture) takeReports() int {
	f.lock.Lock()
	defer f.lock.Unlock()
	defer func() { f.reports = 0 }()
	return f.reports
}

// events returns the JSON messages for /ok since the last call, as "EVENT PROBLEM-ID".
func (f *fixture) events() (events []string) {
	for _, r := range f.take("/ok") {
		m := &skep.Notification{}
		if err := protojson.Unmarshal([]byte(r.body), m); err != nil {
			f.t.Fatal(err)
		}
		events = append(events, fmt.Sprint(m.Event, " ", m.Problem.GetId()))
	}
	return events
}

func (f *fixture) expect(want ...string) {
	f.t.Helper()
	if got := f.events(); !slices.Equal(got, want) {
		f.t.Fatalf("got %q, want %q", got, want)
	}
}

func warning(id, what string) *skep.Problem {
	return &skep.Problem{Id: id, Severity: skep.Problem_WARNING, What: what}
}

func critical(id, what string) *skep.Problem {
	return &skep.Problem{Id: id, Severity: skep.Problem_CRITICAL, What: what}
}

func TestOnlyLastingChangesAreSent(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		for range 5 {
			f.report(45*time.Second, warning("a", "brief"))
			f.report(problem.CalmPeriod + roundInterval)
		}
		f.report(time.Hour, &skep.Problem{Id: "note", Severity: skep.Problem_NOTE},
			&skep.Problem{Id: "effect", Severity: skep.Problem_WARNING, CausedBy: "node-drained/n"})
		f.expect()

		f.report(40*time.Second, warning("a", "one wording"))
		f.report(40*time.Second, warning("a", "another"), warning("a", "a duplicate"))
		f.expect("STARTED a")
		version := f.cfg.Store.Read()
		f.report(45 * time.Second)
		f.report(time.Hour, warning("a", "back again"))
		f.report(time.Hour, &skep.Problem{Id: "a", Severity: skep.Problem_NOTE})
		f.expect()
		if f.cfg.Store.Read() != version {
			f.t.Error("the store was written without a message")
		}
		f.report(time.Hour)
		f.expect("ENDED a")
	})
}

func TestNoWorkWithoutAReceiver(t *testing.T) {
	run(t, func(f *fixture) {
		expectIdle := func() {
			f.t.Helper()
			f.takeReports()
			before := f.cfg.Store.Read()
			f.report(time.Hour, warning("a", ""))
			if n := f.takeReports(); n != 0 || f.cfg.Store.Read() != before {
				f.t.Fatalf("the leader made %d reports, or wrote", n)
			}
		}
		expectIdle()
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.report(time.Minute, warning("a", ""))
		f.expect("STARTED a")
		if _, err := f.RemoveReceiver(f.t.Context(), &skep.RemoveReceiverRequest{Name: "ops"}); err != nil {
			f.t.Fatal(err)
		}
		expectIdle()
	})
}

func TestBrokenReceiversAreBoundedAndRetried(t *testing.T) {
	run(t, func(f *fixture) {
		for _, name := range []string{"fail", "hang", "ok", "redirect"} {
			f.add(name, "/"+name, skep.Receiver_JSON, nil)
		}
		var problems []*skep.Problem
		for i := range 3 * maxQueued {
			problems = append(problems, warning(fmt.Sprint(i), ""))
		}
		f.report(20*time.Minute, problems...)
		if n := len(f.events()); n != len(problems) {
			f.t.Errorf("the working receiver got %d messages, want %d", n, len(problems))
		}
		var status []string
		for _, r := range f.Receivers() {
			status = append(status, fmt.Sprint(r.Waiting, " ", r.Error))
		}
		want := []string{
			"50 it responded with 500 Internal Server Error", "50 it did not respond in time", "0 ",
			"50 it responded with 302 Found",
		}
		if !slices.Equal(status, want) {
			f.t.Errorf("got %q, want %q", status, want)
		}
		attempts := f.take("/redirect")
		for i, seconds := range []int{15, 30, 60, 120, 240, 300, 300} {
			delay := attempts[i+1].at.Sub(attempts[i].at).Round(time.Second)
			if delay != time.Duration(seconds)*time.Second {
				f.t.Errorf("retry %d came after %v, want %ds", i+1, delay, seconds)
			}
			if attempts[i+1].body != attempts[0].body {
				f.t.Errorf("retry %d sent another message", i+1)
			}
		}

		f.add("fail", "/ok", skep.Receiver_JSON, nil)
		f.report(2*time.Minute, problems...)
		if n, r := len(f.events()), f.Receivers()[0]; n != len(problems) || r.Error != "" {
			f.t.Errorf("after a new URL: got %d messages and %v", n, r)
		}
	})
}

func TestFailureIsSentOnlyToOtherReceivers(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.report(2*time.Minute, warning("receiver-failing/ops", ""), warning("receiver-failing/other", ""))
		f.expect("STARTED receiver-failing/other")
	})
}

func TestHeartbeat(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("alive", "/ok", skep.Receiver_JSON, durationpb.New(5*time.Minute))
		f.add("broken", "/fail", skep.Receiver_JSON, durationpb.New(time.Minute))
		f.report(time.Hour, warning("a", ""))
		beats := f.take("/ok")
		if len(beats) != 13 || beats[0].method != http.MethodGet || f.takeReports() != 0 {
			f.t.Errorf("got %d heartbeats in an hour, want 13 GET requests and no health report", len(beats))
		}
		if n := len(f.take("/fail")); n < 60 || f.Receivers()[1].Error == "" {
			f.t.Errorf("got %d attempts and %v, want an attempt a minute and an error", n, f.Receivers()[1])
		}
	})
}

func TestTextStaysText(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("a", "/slack", skep.Receiver_SLACK, nil)
		f.add("b", "/ntfy", skep.Receiver_NTFY, nil)
		long := strings.Repeat("é\x00", 5000)
		p := warning("p", "<!channel> @here *x* &\r\nResolved: \x1b[2J")
		p.Why, p.Next = long, long
		problems := []*skep.Problem{p}
		for range 100 {
			problems = append(problems, &skep.Problem{What: long, CausedBy: "p"})
		}
		f.report(2*time.Minute, problems...)

		var slack map[string]any
		if err := json.Unmarshal([]byte(f.take("/slack")[0].body), &slack); err != nil {
			f.t.Fatal(err)
		}
		const escaped = "[a] Warning: &lt;!channel&gt; @\u200bhere *x* &amp;" + `\r\nResolved: \x1b[2J` + "\nWhy: "
		if !strings.HasPrefix(slack["text"].(string), escaped) || slack["mrkdwn"] != false {
			f.t.Errorf("slack got %.200v", slack)
		}
		ntfy := f.take("/ntfy")[0]
		if len(ntfy.body) >= 4096 || !strings.Contains(ntfy.body, "\nAlso: 95 more") ||
			ntfy.header.Get("Title") != "b" || ntfy.header.Get("Content-Type") != "text/plain; charset=utf-8" {
			f.t.Errorf("ntfy got %d bytes: %v", len(ntfy.body), ntfy)
		}
	})
}

func TestInvalidReceiversAreRefused(t *testing.T) {
	run(t, func(f *fixture) {
		const url = "http://10.0.0.2/token"
		for i := range maxReceivers {
			f.add(fmt.Sprint("r", i), "/ok", skep.Receiver_JSON, nil)
		}
		for want, requests := range map[string][]*skep.AddReceiverRequest{
			"invalid URL": {
				{Name: "r0"}, {Name: "r0", Url: "10.0.0.2/token"}, {Name: "r0", Url: "ftp://10.0.0.2/token"},
				{Name: "r0", Url: url + "\n" + url}, {Name: "r0", Url: url + strings.Repeat("x", MaxURL)},
			},
			"%23 for #":      {{Name: "r0", Url: "http://me:token#1@10.0.0.2/"}, {Name: "r0", Url: "http://me:token/1@10.0.0.2/"}},
			"name":           {{Url: url}, {Name: "a b", Url: url}},
			"unknown format": {{Name: "r0", Url: url, Format: 9}},
			"from 1m to 24h": {{Name: "r0", Url: url, Heartbeat: durationpb.New(time.Second)}},
			"cannot change":  {{Name: "r0", Url: url, Heartbeat: durationpb.New(time.Hour)}},
			"maximum of 10":  {{Name: "more", Url: url}},
		} {
			for _, r := range requests {
				_, err := f.AddReceiver(f.t.Context(), r)
				if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "token") {
					f.t.Errorf("got %v, want %q without the URL", err, want)
				}
			}
		}
	})
}

func TestConnectionErrorsOmitTheURL(t *testing.T) {
	t.Parallel()
	plain := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer plain.Close()
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	s := New(Config{Store: store.NewLocal(store.Config{Now: time.Now}), Now: time.Now})
	for url, want := range map[string]string{
		plain.URL:     "without a valid response",
		untrusted.URL: "is for another host; renew it, or add its issuer",
		strings.Replace(plain.URL, "http", "https", 1): "does not speak https",
	} {
		if _, err := s.AddReceiver(t.Context(), &skep.AddReceiverRequest{Name: "ops", Url: url + "/token"}); err != nil {
			t.Fatal(err)
		}
		_, err := s.TestReceiver(t.Context(), &skep.TestReceiverRequest{Name: "ops"})
		text := fmt.Sprint(err)
		if model.KindOf(err) != model.Precondition || !strings.Contains(text, want) || strings.Contains(text, "127.") {
			t.Errorf("got %v, want %q without the address", err, want)
		}
	}
	if err := withoutURL(&net.DNSError{Name: "token"}); strings.Contains(err.Error(), "token") {
		t.Errorf("got %v", err)
	}
}
