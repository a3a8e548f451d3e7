package encryptionnode

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

func TestEarlierProcessHasEndedBeforeTheNextStarts(t *testing.T) {
	t.Chdir(t.TempDir())
	const socket = "wg.sock"
	earlier, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = earlier.Close() })
	var hasEnded atomic.Bool
	go func() {
		conn, err := earlier.Accept()
		if err != nil {
			return
		}
		// The write exceeds the socket's buffer, so it returns only once the other side reads while it waits.
		_, err = conn.Write(make([]byte, 8<<20))
		hasEnded.Store(err == nil)
		_ = conn.Close()
	}()
	if err := endUserspace(t.Context(), socket); err != nil || !hasEnded.Load() {
		t.Errorf("got %v; the earlier process has ended: %t", err, hasEnded.Load())
	}
	if _, err := os.Stat(socket); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket remains: %v", err)
	}
	if err := endUserspace(t.Context(), socket); err != nil {
		t.Errorf("without an earlier process: %v", err)
	}
}
