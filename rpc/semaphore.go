package rpc

import "runtime"

// CPUSemaphore is a semaphore for CPU-bound work that leaves one processor free.
//
// The Go scheduler has no priorities. Without a limit, an event that wakes a goroutine for
// every node can delay raft heartbeats long enough to trigger an election.
type CPUSemaphore chan struct{}

// NewCPUSemaphore returns a semaphore with all slots free.
func NewCPUSemaphore() CPUSemaphore { return make(CPUSemaphore, cpuSlots()) }

func cpuSlots() int { return max(1, runtime.GOMAXPROCS(0)-1) }

// Do calls work while holding a slot. work must not block.
func (t CPUSemaphore) Do(work func()) {
	t <- struct{}{}
	defer func() { <-t }()
	work()
}
