package guard

import (
	"crypto/sha256"
	"sync"
	"weak"

	"google.golang.org/protobuf/proto"

	"skep/store"
)

// maxPolledBytes limits the encoded size of the responses that are kept.
const maxPolledBytes = 1 << 20

// polledResponses keeps the filtered responses of the read role until the store changes. A proxy repeats the same
// requests every second, and filtering costs more than all the rest of such a request. The zero value is empty.
type polledResponses struct {
	mu       sync.Mutex
	snapshot weak.Pointer[store.Snapshot]
	filtered map[pollKey]proto.Message
	bytes    int
}

// pollKey holds everything but the snapshot that decides what the read role sees of a response.
type pollKey struct {
	method, subject, stack string
	plainLabels            bool
	response               [sha256.Size]byte
}

// filter returns the response of a unary call as its caller may see it. The result must not be modified.
func (p *polledResponses) filter(c *call, s *store.Snapshot, response proto.Message) (proto.Message, error) {
	if !c.filter.reader || proto.Size(response) > maxPolledBytes {
		return c.filter.message(s, response)
	}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(response)
	if err != nil {
		return nil, err
	}
	key := pollKey{
		method: c.method, subject: c.filter.subject, stack: c.filter.stack,
		plainLabels: c.caller.PlainLabels, response: sha256.Sum256(encoded),
	}
	if kept := p.get(s, key); kept != nil {
		return kept, nil
	}
	filtered, err := c.filter.message(s, response)
	if err == nil {
		p.put(s, key, filtered, len(encoded))
	}
	return filtered, err
}

func (p *polledResponses) get(s *store.Snapshot, key pollKey) proto.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.snapshot.Value() != s {
		return nil
	}
	return p.filtered[key]
}

func (p *polledResponses) put(s *store.Snapshot, key pollKey, filtered proto.Message, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.snapshot.Value() != s {
		p.snapshot = weak.Make(s)
		p.filtered = map[pollKey]proto.Message{}
		p.bytes = 0
	}
	size += len(key.method) + len(key.subject) + len(key.stack) // the caller chooses these
	if p.bytes+size <= maxPolledBytes {
		p.filtered[key] = filtered
		p.bytes += size
	}
}
