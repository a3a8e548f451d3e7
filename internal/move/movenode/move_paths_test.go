package movenode

import (
	"os"
	"testing"
)

func TestEmptyFolderIsMissingOnlyWithASlash(t *testing.T) {
	t.Parallel()
	empty, full := t.TempDir(), t.TempDir()
	if err := os.WriteFile(full+"/file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{empty: false, empty + "/": true, empty + "/file": true, full + "/": false, full + "/file/": false} {
		if got := isMissing(path); got != want {
			t.Errorf("%s: got %t", path, got)
		}
	}
}
