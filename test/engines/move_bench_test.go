package engines

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestMoveNumbers measures a volume move beside rsync over ssh between the same hosts, and the move of a stack beside
// its restart. BENCH_MIB overrides the size of their data, and BENCH_FILES the number of files in a second volume.
func TestMoveNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-move runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/move.txtar", "testdata/numbers/stack_move.txtar"})
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("MIB", cmp.Or(os.Getenv("BENCH_MIB"), "2048"))
		env.Setenv("FILES", cmp.Or(os.Getenv("BENCH_FILES"), "1000000"))
		return setup(env)
	}
	for _, file := range p.Files { // one after the other, so that neither slows the other down
		t.Run(filepath.Base(file), func(t *testing.T) {
			one := p
			one.Files = []string{file}
			testscript.Run(t, one)
		})
	}
}
