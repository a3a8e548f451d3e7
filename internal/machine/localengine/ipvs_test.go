package localengine

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyAMissingFamilyOrARefusalCountsAsALack(t *testing.T) {
	t.Parallel()
	if !isMissingOrRefused("no-such-family", 1) {
		t.Error("a family that the kernel does not have counts as present")
	}
	// Every kernel has this family. It rejects the command, which lacks its argument.
	if isMissingOrRefused("nlctrl", unix.CTRL_CMD_GETFAMILY) {
		t.Error("another error counts as a lack")
	}
}
