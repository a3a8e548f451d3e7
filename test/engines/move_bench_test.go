package engines

import (
	"cmp"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestMoveNumbers measures a volume move beside rsync over ssh between the same hosts. BENCH_MIB overrides the size
// of the volume, and BENCH_FILES the number of files in a second one.
func TestMoveNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-move runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/move.txtar"})
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("MIB", cmp.Or(os.Getenv("BENCH_MIB"), "2048"))
		env.Setenv("FILES", cmp.Or(os.Getenv("BENCH_FILES"), "1000000"))
		return setup(env)
	}
	testscript.Run(t, p)
}
