package notify

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

func TestOnlyDiscordURLsGetAVersion(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"https://discord.com/api/webhooks/1/a?thread_id=7":  "https://discord.com/api/v10/webhooks/1/a?thread_id=7",
		"https://ptb.discordapp.com/api/webhooks/1/a/slack": "https://ptb.discordapp.com/api/v10/webhooks/1/a/slack",
		"https://discord.com/api/v6/webhooks/1/a":           "https://discord.com/api/v10/webhooks/1/a",
		"https://discord.com/api/v11/webhooks/1/a":          "https://discord.com/api/v11/webhooks/1/a",
		"https://chat.example.com/api/webhooks/1/a":         "https://chat.example.com/api/webhooks/1/a",
	} {
		target, err := url.Parse(given)
		if err != nil {
			t.Fatal(err)
		}
		if useCurrentDiscordAPI(target); target.String() != want {
			t.Errorf("%s became %s, want %s", given, target, want)
		}
	}
}

func TestRateLimitOfDiscordDelaysAnAlertBySeconds(t *testing.T) {
	run(t, func(f *fixture) {
		const current = "/api/v10/webhooks/1234/secret"
		// Every connection leads to the fixture's server.
		toFixture := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return f.cfg.Dial(ctx, network, "10.0.0.2:80")
		}
		f.client.Transport = &http.Transport{DialContext: toFixture, DisableKeepAlives: true}
		limited := false
		for path, twoSeconds := range map[string]string{discordHook: "2000", current: "2"} {
			f.handle(path, func(response http.Header, _ request) int {
				if limited {
					return http.StatusOK
				}
				limited = true
				response.Set("Retry-After", twoSeconds)
				return http.StatusTooManyRequests
			})
		}
		add := &skep.AddReceiverRequest{Name: "ops", Url: "http://discord.com" + discordHook, Format: skep.Receiver_DISCORD}
		if _, err := f.AddReceiver(f.t.Context(), add); err != nil {
			f.t.Fatal(err)
		}
		f.report(2*time.Minute, warning("a", ""))
		if got := f.take(current); len(got) != 1 {
			f.t.Errorf("got %v, want one message", got)
		}
	})
}

func TestLongWaitOfAnOlderLeaderIsCut(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.stopLeader()
		err := f.cfg.Store.Update(f.t.Context(), func(tx *store.Tx) error {
			stored, _ := find(tx.Snapshot, "ops")
			stored.Progress = &skep.ReceiverProgress{NotBefore: timestamppb.New(time.Now().Add(24 * time.Hour))}
			return collection.Receivers().Put(tx, stored)
		})
		if err != nil {
			f.t.Fatal(err)
		}
		f.lead()
		f.report(maxRetryAfter+time.Minute, warning("a", ""))
		if got := f.take("/ok"); len(got) != 1 {
			f.t.Errorf("got %v, want one message", got)
		}
	})
}
