package keptfilesnode

import (
	"testing"

	"golang.org/x/sys/unix"

	"skep/internal/testing/testhost"
)

// Release 0.13.0 was the first to store this attribute.
func TestStoredFormatOfHandedOverLayers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if unix.Lsetxattr(dir, "trusted.skep.kept-files", []byte("true"), 0) != nil {
		testhost.Lacks(t, "root, and a temporary directory with extended attributes")
	}
	if marked, err := layer(dir).isMarked(); err != nil || !marked {
		t.Errorf("got %t, %v", marked, err)
	}
}
