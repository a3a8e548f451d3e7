package firewallnode

import (
	"errors"
	"testing"
)

func TestRulesAreListedAgainUnlessKnownToBeUnchanged(t *testing.T) {
	t.Parallel()
	failure := errors.New("failure")
	var last lastListing
	for _, step := range []struct {
		name                   string
		generation             uint32
		generationErr, listErr error
		reused                 bool
	}{
		{name: "the first call"},
		{name: "no change", reused: true},
		{name: "an unknown generation", generationErr: failure},
		{name: "the call after an unknown generation"},
		{name: "a failed listing", generation: 1, listErr: failure},
		{name: "the call after a failed listing", generation: 1},
		{name: "a change", generation: 2},
	} {
		want := step.name
		if step.reused {
			want = last.text
		}
		got, err := last.get(
			func() (uint32, error) { return step.generation, step.generationErr },
			func() (string, error) { return step.name, step.listErr })
		if got != want || !errors.Is(err, step.listErr) {
			t.Errorf("%s: got the listing of %q, and error %v", step.name, got, err)
		}
	}
}
