package dockerapi

import (
	"maps"
	"slices"
	"testing"

	"skep/internal/access/rights"
)

// Patterns returns the patterns of all routes.
func Patterns() []string { return slices.Sorted(maps.Keys(new(Handler).routes())) }

func TestEveryRouteHasARule(t *testing.T) {
	t.Parallel()
	for _, pattern := range Patterns() {
		if audienceOf(pattern) == rights.Unlisted {
			t.Errorf("%s has no rule: add it to access.go", pattern)
		}
	}
}
