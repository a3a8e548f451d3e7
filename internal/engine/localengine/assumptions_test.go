package localengine

import (
	"slices"
	"testing"
)

func TestUnmetAssumptionsLastUntilTheEngineHasAnotherVersion(t *testing.T) {
	t.Parallel()
	var a Assumptions
	a.setVersion("30.0.0")
	a.Record("paths", false)
	a.Record("texts", false)
	a.Record("texts", true)
	a.setVersion("30.0.0")
	if got := a.Unmet(); !slices.Equal(got, []string{"paths"}) {
		t.Errorf("got %q, want only paths", got)
	}
	a.setVersion("29.10.2")
	if got := a.Unmet(); len(got) > 0 {
		t.Errorf("got %q for the other version", got)
	}
}
