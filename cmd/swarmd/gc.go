package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// How much may be allocated before garbage is collected. A process that is asked little may allocate
// twice its live heap, twice the usual; an idle agent's memory stays below 1.5 × that of a bare server.
// One that is busy may allocate gcBytes, however small its state is: to collect every few milliseconds would
// be a third of the cost of a write.
//
// With 100,000 tasks twice the live heap would be most of a gigabyte, of which nobody knows when it is
// needed: garbage is bounded by gcBytes, but for what collecting without end would cost. That is more for a
// busy process: each collection looks through all that is live, and every write has its share of it. It may
// allocate three times that, up to gcBytesMost: with 150 MiB alive 512 clients write a twentieth more for it.
//
// A leader may allocate gcBytesMost, too, while a new manager catches up. That mostly puts a collection off until
// afterwards: beside the work on a snapshot it holds up writes twice as long as alone.
const (
	gcPercent   = 200
	gcBytes     = 128 << 20
	gcBytesMost = 192 << 20
	gcLeast     = 30
	gcLeastBusy = 100
	// busyBytes is what a busy process allocates at least between two looks.
	busyBytes = 16 << 20
	gcLook    = 500 * time.Millisecond
)

// pressure returns how much a process counts as allocating that has allocated so much since the last look:
// it halves in three seconds. Who was busy a moment ago will be again, and memory that was given back is
// dear to get.
func pressure(was, allocated uint64) uint64 { return max(allocated, was*9/10) }

// gcFor returns the percentage for a live heap of a process under that pressure.
func gcFor(live, allocates uint64, leadsLearner bool) int {
	live = max(live, 1<<20)
	if allocates < busyBytes {
		garbage := uint64(gcBytes)
		if leadsLearner {
			garbage = gcBytesMost
		}
		return min(max(int(100*garbage/live), gcLeast), gcPercent)
	}
	garbage := min(max(3*live, gcBytes), gcBytesMost)
	return max(int(100*garbage/live), gcLeastBusy)
}

// collectGarbage keeps the collector's percentage right until ctx ends. GOGC overrides it.
func collectGarbage(ctx context.Context, leadsLearner func() bool) {
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(gcPercent)
	ticker := time.NewTicker(gcLook)
	defer ticker.Stop()
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(heap)
	allocated := heap[1].Value.Uint64()
	var allocates uint64
	largePages := sync.OnceFunc(func() {
		takeLargePages()
		metrics.Read(heap) // what it took is no load
	})
	for now := gcPercent; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(heap)
		allocates = pressure(allocates, heap[1].Value.Uint64()-allocated)
		if allocates >= busyBytes {
			largePages()
		}
		want := gcFor(heap[0].Value.Uint64(), allocates, leadsLearner())
		allocated = heap[1].Value.Uint64()
		// Setting it stops the world for a moment.
		if want < now*9/10 || want > now*11/10 {
			now = want
			debug.SetGCPercent(now)
		}
	}
}

// takeLargePages has the system hand out what the heap of a busy process is about to grow into in pages of 2 MiB instead of
// 4 KiB. To be given each small one when it is first touched is a tenth of the cost of a burst of writes. Go does not ask for
// large pages, and most systems give them only to who does.
func takeLargePages() {
	// As much as there may be of garbage, and of what lives beside it. Nobody touches it, so that it takes no memory.
	room := make([]byte, 2*gcBytes)
	_ = unix.Madvise(room, unix.MADV_HUGEPAGE)
	runtime.KeepAlive(room)
	runtime.GC() // from here on the heap has it
}
