package engines

import (
	"cmp"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestShipNumbers measures deploys of a one-line change beside docker build, push and stack deploy. BENCH_MIB
// overrides the size of the image.
func TestShipNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-ship runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/ship.txtar"})
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("MIB", cmp.Or(os.Getenv("BENCH_MIB"), "500"))
		return setup(env)
	}
	testscript.Run(t, p)
}
