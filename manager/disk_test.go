package manager

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/internal/sys/vfs"
	"skep/internal/testing/testhost"
)

func TestFullDiskIsReportedBeforeLogNeedsSpace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runtime.LockOSThread() // never unlocked, so the thread and its mount namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		testhost.Lacks(t, "a mount namespace: "+err.Error())
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=2m"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, 0)
	m := &Manager{cfg: Config{FS: vfs.OS(), Dir: dir}}
	if got := m.localDiskStatus(); got.GetError() != "" {
		t.Errorf("empty disk: got %v", got)
	}
	if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := m.localDiskStatus(); !strings.Contains(got.GetError(), dir+" has 0 bytes free") || got.GetBlocked() {
		t.Errorf("full disk: got %v", got)
	}
}
