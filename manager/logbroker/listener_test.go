package logbroker

import (
	"testing"
	"testing/synctest"

	"skep/api"
)

// A stream may notice that it was replaced only after its replacement has also closed.
func TestReplacedListenerGetsNothing(t *testing.T) {
	t.Parallel()
	b := New(Config{NewID: func() string { return "feed" }})
	first, s := b.addListener("n1"), newSubscription("")
	if err := b.addReader(s, "n1", "n1"); err != nil {
		t.Fatal(err)
	}
	b.openFeed(s, &api.Task{Id: "a", NodeId: "n1"}, false, func() *api.LogSubscriptionOptions { return &api.LogSubscriptionOptions{} })
	second := b.addListener("n1")
	if got := b.pending("n1", first); got != nil {
		t.Errorf("the replaced listener consumed %v", got)
	}
	if got := b.pending("n1", second); len(got) != 1 {
		t.Errorf("the second listener got %v, want the subscription", got)
	}
	b.removeReader(s, "n1")
	b.removeListener("n1", second)
	if got := b.pending("n1", first); got != nil {
		t.Errorf("the replaced listener got %v after its replacement closed", got)
	}
}

// A manager may lose leadership twice before a stream from the first term ends.
func TestStreamIsDismissedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{})
		first := b.addListener("n1")
		b.CloseListeners()
		second := b.addListener("n1")
		b.CloseListeners()
		for _, l := range []*listener{first, second} {
			<-l.dismissed
			b.removeListener("n1", l)
		}
		if b.listens("n1") || len(b.mailboxes) != 0 || b.listeners != 0 {
			t.Errorf("leaked entries %v and %d listeners", b.mailboxes, b.listeners)
		}
	})
}
