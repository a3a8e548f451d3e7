package engines

import (
	"cmp"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestTunnelNumbers measures exec and port forwarding to another node beside a local "docker exec".
// BENCH_MIB overrides the amount of data.
func TestTunnelNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-tunnel runs it; use an idle machine")
	}
	p := params(t, []string{"testdata/numbers/tunnel.txtar"})
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("MIB", cmp.Or(os.Getenv("BENCH_MIB"), "1024"))
		return setup(env)
	}
	testscript.Run(t, p)
}
