package rpc

import (
	"context"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"

	"skep/model"
)

// maxSessionSetups limits how many node sessions are set up or forwarded concurrently.
// After a failover all nodes reconnect together, which could otherwise starve raft and
// the established sessions. A setup mostly waits for a commit, so each core gets several.
func maxSessionSetups() int { return 8 * max(2, runtime.GOMAXPROCS(0)) }

// sessionSetupTimeout is how long a stream may hold a slot, so that a silent client cannot
// block others.
const sessionSetupTimeout = time.Second

// sessionQueue is a FIFO semaphore for session setup. Each node has at most one waiting
// stream and one slot, so a node that retries rapidly cannot starve others. A new stream
// replaces the node's waiting stream, and waits for the node's slot to be released.
type sessionQueue struct {
	slots chan struct{}

	mu    sync.Mutex
	nodes map[string]*queuedStream // each node's newest stream, waiting or holding a slot
}

func newSessionQueue() *sessionQueue {
	return &sessionQueue{slots: make(chan struct{}, maxSessionSetups()), nodes: make(map[string]*queuedStream)}
}

// queuedStream is a Session stream that waits for a slot or holds one.
type queuedStream struct {
	grpc.ServerStream
	queue *sessionQueue
	node  string
	done  chan struct{} // closed by release
	// Guarded by queue.mu.
	prev    *queuedStream // the node's stream that must release its slot first
	timeout *time.Timer   // non-nil once the stream has a slot
}

// acquire waits for a slot. The slot is released when the stream sends its first message,
// or after sessionSetupTimeout.
func (q *sessionQueue) acquire(node string, ss grpc.ServerStream) (*queuedStream, error) {
	qs := &queuedStream{ServerStream: ss, queue: q, node: node, done: make(chan struct{})}
	if prev := q.enqueue(qs); prev != nil {
		if err := qs.await(nil, prev.done); err != nil {
			return nil, err
		}
	}
	if err := qs.await(q.slots, nil); err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if qs.released() { // replaced by a newer stream in the meantime
		<-q.slots
		return nil, errStreamReplaced(node)
	}
	qs.prev, qs.timeout = nil, time.AfterFunc(sessionSetupTimeout, qs.release)
	return qs, nil
}

// enqueue adds a stream and returns the node's stream that holds a slot, if any.
func (q *sessionQueue) enqueue(qs *queuedStream) *queuedStream {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := q.nodes[qs.node]
	qs.prev = before
	if before != nil && before.timeout == nil {
		qs.prev = before.prev
		before.releaseLocked()
	}
	q.nodes[qs.node] = qs
	return qs.prev
}

// await blocks until it takes one of slots or until before is closed.
func (qs *queuedStream) await(slots chan<- struct{}, before <-chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	case <-before:
		return nil
	case <-qs.done:
		return errStreamReplaced(qs.node)
	case <-qs.Context().Done():
		qs.release()
		return context.Cause(qs.Context())
	}
}

func errStreamReplaced(node string) error {
	return model.Errorf(model.Conflict, "node %s requested its session on another stream", node)
}

// release gives up the stream's slot, or its position in the queue. It is idempotent.
func (qs *queuedStream) release() {
	qs.queue.mu.Lock()
	defer qs.queue.mu.Unlock()
	qs.releaseLocked()
}

func (qs *queuedStream) releaseLocked() {
	if qs.released() {
		return
	}
	close(qs.done)
	if qs.queue.nodes[qs.node] == qs {
		delete(qs.queue.nodes, qs.node)
	}
	if qs.timeout != nil {
		qs.timeout.Stop()
		<-qs.queue.slots
	}
}

func (qs *queuedStream) released() bool {
	select {
	case <-qs.done:
		return true
	default:
		return false
	}
}

func (qs *queuedStream) SendMsg(m any) error {
	defer qs.release()
	return qs.ServerStream.SendMsg(m)
}
