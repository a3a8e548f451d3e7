package inputshim

import (
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestInputOutlastsAKilledShim(t *testing.T) {
	theirs, ours, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	held, err := keepOpen(ours)
	if err != nil {
		t.Fatal(err)
	}
	if flags, err := unix.FcntlInt(uintptr(held.holder), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC != 0 {
		t.Errorf("a command would not inherit the holder: %v", err)
	}
	ours.Close()
	if ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(theirs.Fd()), Events: unix.POLLIN}}, 0); ready > 0 {
		t.Error("the input has ended with the shim's own descriptor")
	}
	held.Close()
	if _, err := io.ReadAll(theirs); err != nil {
		t.Error(err)
	}
}
