package stackcmd

import (
	"testing"

	"skep/internal/sites/verdict"
)

func TestAdviceOnDataDoesNotOfferToTurnTheCheckOff(t *testing.T) {
	t.Parallel()
	advice := newerDataAdvice{cause: "cause", back: "back", forward: "forward"}
	got := advice.endFailure("the site is broken\nNext: see its logs; " + verdict.TurnOff + ".")
	if want := "the site is broken\nNext: see its logs.\nCause.\nBack.\nForward."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
