package encryptionnode

import (
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

func TestEarlierProcessHasEndedBeforeTheNextStarts(t *testing.T) {
	t.Chdir(t.TempDir())
	const socket = "wg.sock"
	earlier, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var hasNoticed atomic.Bool
	go func() {
		for _, err := os.Stat(socket); err == nil; _, err = os.Stat(socket) {
			time.Sleep(pollInterval)
		}
		hasNoticed.Store(true)
		_ = earlier.Close()
	}()
	if err := endUserspace(t.Context(), socket); err != nil || !hasNoticed.Load() {
		t.Errorf("got %v; the earlier process has noticed: %t", err, hasNoticed.Load())
	}
	if err := endUserspace(t.Context(), socket); err != nil {
		t.Errorf("without an earlier process: %v", err)
	}
}
