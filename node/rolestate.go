package node

import (
	"sync"
	"sync/atomic"

	"skep/manager"
)

// roleState is what runRole publishes to the node's other components.
type roleState struct {
	// manager and its advertised addr are nil unless a manager is running.
	manager atomic.Pointer[manager.Manager]
	addr    atomic.Pointer[string]
	// stalled is the reason why the node cannot assume its role, or nil.
	stalled atomic.Pointer[string]
	// started is closed once the node first runs as a worker or manager.
	started   chan struct{}
	startOnce sync.Once
}

func newRoleState() *roleState { return &roleState{started: make(chan struct{})} }

func (r *roleState) markStarted() { r.startOnce.Do(func() { close(r.started) }) }

func (r *roleState) hasStarted() bool { return isClosed(r.started) }

func (r *roleState) clearManager() {
	r.manager.Store(nil)
	r.addr.Store(nil)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
