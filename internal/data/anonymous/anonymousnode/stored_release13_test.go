package anonymousnode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Release 0.13.0 was the first to store this file.
func TestStoredFormatOfCarriedVolumes(t *testing.T) {
	t.Parallel()
	from, to := volumes(t)
	if err := os.WriteFile(filepath.Join(filepath.Dir(from), "skep-carried"), []byte("shop_data"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := moveDirectory(from, to, "other"); err == nil || !strings.Contains(err.Error(), "volume shop_data,") {
		t.Errorf("got %v, want a refusal that names the volume with the files", err)
	}
	if err := moveDirectory(from, to, "shop_data"); err != nil {
		t.Errorf("a repeat of the carry has failed: %v", err)
	}
}
