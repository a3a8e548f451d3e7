package localengine

import (
	"slices"
	"strings"
	"testing"
)

func TestPulledDigests(t *testing.T) {
	t.Parallel()
	own, other := "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	pulled := []string{"localhost:1/postgres@" + other, "postgres@" + own}
	for image, want := range map[string]string{
		"postgres": "postgres:latest", "library/postgres:17": "postgres:17", "postgres:17@" + own: "", "shop-web": "", own: "",
	} {
		tag, digests := PulledDigests(image, pulled)
		if tag != want || slices.Equal(digests, []string{own}) != (want != "") {
			t.Errorf("%s: got %q with %v, want %q", image, tag, digests, want)
		}
	}
}
