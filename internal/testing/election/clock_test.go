package election_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/internal/testing/election"
)

func TestClockStopsOnlyForSplitVotes(t *testing.T) {
	t.Parallel()
	// A letter is a campaign, "+" the next term, "!" a leader, "." one election timeout, and "[" the start
	// of the measurement.
	for name, test := range map[string]struct {
		events   string
		timeouts int
	}{
		"one candidate":            {"[.aa..", 3},
		"one candidate per term":   {"[a.+b.", 2},
		"a split vote":             {"[.ab.+a.", 2},
		"three candidates":         {"[.abc.", 1},
		"one of two wins":          {"[ab!..", 2},
		"a candidate after a win":  {"[a!b..", 2},
		"a late second round":      {"[ab.....", 3},
		"an earlier split vote":    {"ab.+a!.[.", 1},
		"a split vote in progress": {"ab.[..", 1},
		"endless split votes":      {"[" + strings.Repeat("+ab.", 13), 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var clock election.Clock
				var begun time.Time
				term := uint64(1)
				for _, event := range test.events {
					switch event {
					case '[':
						begun = time.Now()
					case '.':
						time.Sleep(election.Timeout)
					case '+':
						term++
					case '!':
						clock.Elected(term)
					default:
						clock.Campaign(term, string(event), election.Timeout)
					}
				}
				if got, want := clock.Since(begun), time.Duration(test.timeouts)*election.Timeout; got != want {
					t.Errorf("the clock ran for %v, want %v", got, want)
				}
			})
		})
	}
}
