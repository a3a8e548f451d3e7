package overlays

import (
	"os"
	"path/filepath"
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

func TestModprobeIsFoundOutsidePath(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if got := findModprobe(); got != "/sbin/modprobe" {
		t.Errorf("without one in PATH, got %s", got)
	}
	own := filepath.Join(dir, "modprobe")
	if err := os.WriteFile(own, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if got := findModprobe(); got != own {
		t.Errorf("got %s, want %s", got, own)
	}
}
