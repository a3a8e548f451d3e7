package healthreport_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"skep/api/skep"
	"skep/internal/health/notify"
	"skep/internal/testing/memnet"
	"skep/store"
)

// checkMessages checks what a JSON receiver hears of a problem: that it started, got worse and ended, each once.
// states holds the problem as it is in each of reports but the last, in which it has ended.
func checkMessages(t *testing.T, reports []*skep.ClusterHealthResponse, states []*skep.Problem) {
	t.Helper()
	var want []string
	event, title := "STARTED", ""
	for _, p := range states {
		if p.Severity >= skep.Problem_WARNING {
			label := map[skep.Problem_Severity]string{skep.Problem_WARNING: "Warning", skep.Problem_CRITICAL: "Critical"}[p.Severity]
			want, event, title = append(want, event+" "+label+": "+p.What), "WORSENED", p.What
		}
	}
	if title != "" {
		want = append(want, "ENDED Resolved: "+title)
	}
	var got []string
	for _, m := range messagesFor(t, reports) {
		if m.Problem.GetId() != states[0].Id {
			continue
		}
		first, _, _ := strings.Cut(m.Text, "\n")
		got = append(got, m.Event.String()+" "+first)
		explained := strings.Contains(m.Text, "\nWhy: ") && strings.Contains(m.Text, "\nNext: ")
		if m.Event != skep.Notification_ENDED && !explained {
			t.Errorf("the message lacks its cause or its remedy:\n%s", m.Text)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the receiver got %q, want %q", got, want)
	}
}

// messagesFor returns what a leader sends if each report holds for longer than any settling time.
func messagesFor(t *testing.T, reports []*skep.ClusterHealthResponse) (messages []*skep.Notification) {
	const hold = 15 * time.Minute
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		listener, err := network.AddHost("web", "10.0.0.2").Listen("tcp", "10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}
		received := make(chan *skep.Notification, 100)
		web := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			m := &skep.Notification{}
			if err := protojson.Unmarshal(body, m); err != nil {
				t.Error(err)
			}
			received <- m
		})}
		var serving sync.WaitGroup
		defer serving.Wait()
		defer web.Close()
		serving.Go(func() { _ = web.Serve(listener) })

		began := time.Now()
		leader := notify.New(notify.Config{
			Store: store.NewLocal(store.Config{Now: time.Now}), Now: time.Now,
			Dial: network.AddHost("leader", "10.0.0.1").DialContext, Log: slog.New(slog.DiscardHandler),
			Health: func(context.Context) *skep.ClusterHealthResponse {
				return reports[min(int(time.Since(began)/hold), len(reports)-1)]
			},
		})
		if _, err := leader.AddReceiver(t.Context(), &skep.AddReceiverRequest{Name: "ops", Url: "http://10.0.0.2/"}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(len(reports))*hold)
		defer cancel()
		if err := leader.Run(ctx); err != nil {
			t.Fatal(err)
		}
		for len(received) > 0 {
			messages = append(messages, <-received)
		}
	})
	return messages
}
