package featuregate

import (
	"slices"
	"testing"

	"skep/internal/state"
)

func TestConfidentialKindsNeverReachManagersThatWouldRevealThem(t *testing.T) {
	t.Parallel()
	for _, kind := range state.Kinds() {
		for _, f := range Table() {
			guarded := f.Trial == RefusedInTrial && f.Revert == BlocksRevert
			if kind.Confidential && slices.Contains(f.Kinds, kind.Name) && !guarded {
				t.Errorf("%s must be refused in a trial and block a revert", f.Name)
			}
		}
	}
}
