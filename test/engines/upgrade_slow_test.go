//go:build slow

package engines

import "testing"

// TestSoakUpgrade is TestUpgrade for the releases before the latest.
func TestSoakUpgrade(t *testing.T) {
	t.Parallel()
	upgradeFromEach(t, release4, release5, release6, release7, release8, release9, release10, release11)
}
