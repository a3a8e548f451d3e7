package logbroker

import (
	"testing"
	"testing/synctest"
)

// A stream notices only after a while that another of its node listens, and perhaps not before that one has gone, too.
func TestReplacedListenerGetsNothing(t *testing.T) {
	t.Parallel()
	b := New(Config{})
	first := b.addListener("n1")
	b.addFeed("n1", &feed{subscription: &subscription{id: "s"}})
	second := b.addListener("n1")
	if got := b.pending("n1", first, map[string]bool{}); got != nil {
		t.Errorf("the first tells %v, which the second would not any more", got)
	}
	if got := b.pending("n1", second, map[string]bool{}); len(got) != 1 {
		t.Errorf("the second tells %v, want the subscription", got)
	}
	b.release(&subscription{id: "s"}, "n1")
	b.removeListener("n1", second)
	if got := b.pending("n1", first, map[string]bool{}); got != nil {
		t.Errorf("the first tells %v when nobody has the seat", got)
	}
}

// A manager may lead again, and lose that, too, before a stream of the first time has ended.
func TestAStreamIsDismissedOnce(t *testing.T) {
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
			t.Errorf("seats %v and %d listeners are left", b.mailboxes, b.listeners)
		}
	})
}
