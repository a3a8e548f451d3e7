package transport

import (
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api/skep"
)

// queue holds the outgoing messages for one member. urgent is sent before bulk.
type queue struct {
	mu                sync.Mutex
	urgent            fifo
	bulk              fifo
	hashes            []*skep.StateHash
	watermarksChanged bool          // the host's watermarks have changed
	wake              chan struct{} // signaled when there may be something to send
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1)} }

// fifo is a queue of messages and their sizes.
type fifo struct {
	messages []*raftpb.Message
	sizes    []int
	bytes    int
}

func (f *fifo) push(m *raftpb.Message, size int) bool {
	if len(f.messages) >= queueMessages || f.bytes+size > queueBytes && len(f.messages) > 0 {
		return false
	}
	f.messages, f.sizes, f.bytes = append(f.messages, m), append(f.sizes, size), f.bytes+size
	return true
}

// dropNotice removes the last message if it is a commit notice.
func (f *fifo) dropNotice() {
	if last := len(f.messages) - 1; last >= 0 && isCommitNotice(f.messages[last]) {
		f.messages, f.sizes, f.bytes = f.messages[:last], f.sizes[:last], f.bytes-f.sizes[last]
	}
}

// take moves messages to batch until it has batchBytes, at least one if batch is empty.
func (f *fifo) take(batch []*raftpb.Message, bytes int) ([]*raftpb.Message, int) {
	n := 0
	for n < len(f.messages) && (len(batch) == 0 || bytes+f.sizes[n] <= batchBytes) {
		batch, bytes = append(batch, f.messages[n]), bytes+f.sizes[n]
		f.messages[n] = nil // release it for GC
		f.bytes -= f.sizes[n]
		n++
	}
	f.messages, f.sizes = f.messages[n:], f.sizes[n:]
	if len(f.messages) == 0 {
		f.messages, f.sizes = nil, nil
	}
	return batch, bytes
}

// put queues m. It returns false if the queue is full or m is too large.
func (q *queue) put(m *raftpb.Message) bool {
	size := sizeOf(m)
	if size > maxMessage {
		return false
	}
	q.mu.Lock()
	to := &q.bulk
	if urgent(m.GetType()) {
		to = &q.urgent
	} else {
		to.dropNotice() // m carries the commit index too
	}
	ok := to.push(m, size)
	q.mu.Unlock()
	if ok {
		q.notify()
	}
	return ok
}

// announce queues a hash, dropping the oldest if the queue is full.
func (q *queue) announce(h *skep.StateHash) {
	q.mu.Lock()
	if len(q.hashes) == queueHashes {
		q.hashes = q.hashes[1:]
	}
	q.hashes = append(q.hashes, h)
	q.mu.Unlock()
	q.notify()
}

func (q *queue) setWatermarksChanged() {
	q.mu.Lock()
	q.watermarksChanged = true
	q.mu.Unlock()
	q.notify()
}

// takeWatermarksChanged returns and clears the flag. Losing the update is harmless,
// because every new connection starts with all watermarks.
func (q *queue) takeWatermarksChanged() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	changed := q.watermarksChanged
	q.watermarksChanged = false
	return changed
}

func (q *queue) notify() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take dequeues the next batch, which may be empty, and its approximate size.
func (q *queue) take() (batch []*raftpb.Message, hashes []*skep.StateHash, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch, bytes = q.urgent.take(batch, bytes)
	batch, bytes = q.bulk.take(batch, bytes)
	hashes, q.hashes = q.hashes, nil
	return batch, hashes, bytes
}

// drop empties the queue.
func (q *queue) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.urgent, q.bulk, q.hashes = fifo{}, fifo{}, nil
}

// urgent reports whether a message type overtakes MsgApp. All responses are urgent, so
// they stay in order.
func urgent(t raftpb.MessageType) bool { return t != raftpb.MsgApp }

// isCommitNotice reports whether m only advances the commit index. An empty probe looks
// the same and is also safe to drop, because the later MsgApp gets a response.
func isCommitNotice(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp && len(m.GetEntries()) == 0 && m.GetCommit() > 0
}

// sizeOf returns a cheap upper bound on m's encoded size.
func sizeOf(m *raftpb.Message) int {
	const message, entry = 128, 48
	size := message + len(m.GetContext()) + len(m.GetSnapshot().GetData())
	for _, e := range m.GetEntries() {
		size += entry + len(e.GetData())
	}
	return size
}
