package engines

import (
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestNetworkNumbers measures the traffic between containers on two hosts, and the idle CPU time, with and without
// WireGuard.
func TestNetworkNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-network runs it; use an idle machine")
	}
	testscript.Run(t, params(t, []string{"testdata/numbers/network.txtar"}))
}
