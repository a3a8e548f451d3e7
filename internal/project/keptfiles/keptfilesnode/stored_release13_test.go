package keptfilesnode

import "testing"

// Release 0.13.0 was the first to give a container such a name.
func TestStoredFormatOfHiddenNames(t *testing.T) {
	t.Parallel()
	if !IsHidden("/skep.hidden.shop_web.1.t1") {
		t.Error("the container would not get its name back")
	}
}
