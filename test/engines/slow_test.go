//go:build slow

package engines

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestSlowNetwork checks how soon the network checks name a fault, and that an engine which joins late is reachable.
func TestSlowNetwork(t *testing.T) {
	t.Parallel()
	testscript.Run(t, params(t, []string{"testdata/network/faults.txtar"}))
	testscript.Run(t, params(t, []string{"testdata/network/after_minutes.txtar"}))
}

// TestSoakWaitsForNetwork checks that the network checks name no fault in half an hour of a healthy swarm.
func TestSoakWaitsForNetwork(t *testing.T) {
	t.Parallel()
	testscript.Run(t, params(t, []string{"testdata/network/healthy.txtar"}))
}

// TestSoakSubnet fills a subnet with containers, which keeps every core busy.
func TestSoakSubnet(t *testing.T) {
	testscript.Run(t, params(t, []string{"testdata/network/subnet.txtar"}))
}
