package version

import (
	"math"
	"testing"
)

func TestReleaseOf(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]Release{
		"": 1, "(devel)": 1, "0.2.0+e845c70": 2, "0.12.0+unknown": 12, "0.12.3+1a2b3c4": 12,
		"0.12.0+1a2b3c4.next": 13, "1.0.0+1a2b3c4": math.MaxUint32,
		String(): Current, // fails unless Number is that of this release or of the previous one
	} {
		if got := ReleaseOf(version); got != want {
			t.Errorf("%q: got %v, want %v", version, got, want)
		}
	}
}
