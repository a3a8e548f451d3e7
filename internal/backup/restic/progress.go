package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// StallLimit is how long restic or a backup command may make no progress.
const StallLimit = 15 * time.Minute

// minProgress is more than a waiting restic reads and writes within StallLimit to refresh its lock.
const minProgress = 256 << 10

// ErrStalled is the cause with which [WhileProgressing] ends a context.
var ErrStalled = errors.New("no progress")

// WhileProgressing returns a context that ends once progressed, which it calls regularly, has been false for limit.
func WhileProgressing(ctx context.Context, limit time.Duration, progressed func() bool) (_ context.Context, stop func()) {
	const looks = 30
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		// Counting the looks leaves out the time during which the machine was suspended.
		for idle := 0; idle < looks; idle++ {
			select {
			case <-ctx.Done():
				return
			case <-time.After(limit / looks):
			}
			if progressed() {
				idle = -1
			}
		}
		cancel(ErrStalled)
	}()
	return ctx, func() { cancel(nil) }
}

// activity follows the input and output of one restic process. Not all of its commands report their progress.
type activity struct {
	pid atomic.Int64
	// awaitsInput, if set, reports whether restic has nothing to do through no fault of the storage.
	awaitsInput func() bool
	counted     uint64
}

// progressed is also true if the kernel does not tell.
func (a *activity) progressed() bool {
	moved, known := bytesMoved(a.pid.Load())
	if known && moved < a.counted+minProgress && (a.awaitsInput == nil || !a.awaitsInput()) {
		return false
	}
	a.counted = moved
	return true
}

// bytesMoved returns how much a child process has read and written, in files and over the network.
func bytesMoved(pid int64) (_ uint64, known bool) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) { // /proc is of another PID namespace
		return 0, false
	}
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // then nothing is scanned
	var read, written uint64
	_, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	return read + written, err == nil
}

// feed is the input of restic.
type feed struct {
	io.Writer
	// offering is set while restic has something to read, or the end of its input.
	offering atomic.Bool
}

func (f *feed) Write(p []byte) (int, error) {
	f.offering.Store(true)
	defer f.offering.Store(false)
	return f.Writer.Write(p)
}

func (f *feed) empty() bool { return !f.offering.Load() }
