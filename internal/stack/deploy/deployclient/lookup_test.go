package deployclient

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestFailedLookupsAreGroupedByCause(t *testing.T) {
	t.Parallel()
	refused := errors.New("connection refused")
	got := lookupWarnings(map[string]*imageLookup{
		"a": {err: fmt.Errorf("look up a: %w", refused)}, "b": {err: errors.New("b not found")},
		"c": {err: fmt.Errorf("look up c: %w", refused)}, "d": {},
	})
	if len(got) != 2 || !strings.HasPrefix(got[0], "look up a: connection refused (also c);") ||
		!strings.HasPrefix(got[1], "b not found;") {
		t.Errorf("got %q", got)
	}
}
