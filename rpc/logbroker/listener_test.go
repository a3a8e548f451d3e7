package logbroker

import (
	"testing"
	"testing/synctest"
)

// A stream may notice that it was replaced only after its replacement has also closed.
func TestReplacedListenerGetsNothing(t *testing.T) {
	t.Parallel()
	b := New(Config{})
	first := b.addListener("n1")
	b.addFeed("n1", "n1", &feed{subscription: &subscription{id: "s"}})
	second := b.addListener("n1")
	if got := b.pending("n1", first, map[string]bool{}); got != nil {
		t.Errorf("the replaced listener consumed %v", got)
	}
	if got := b.pending("n1", second, map[string]bool{}); len(got) != 1 {
		t.Errorf("the second listener got %v, want the subscription", got)
	}
	b.release(&subscription{id: "s"}, "n1")
	b.removeListener("n1", second)
	if got := b.pending("n1", first, map[string]bool{}); got != nil {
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
