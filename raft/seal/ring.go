package seal

import (
	"errors"
	"slices"
	"sync"
)

// Ring holds the current encryption key and the older keys still needed for reading. It
// is safe for concurrent use and never prints its keys.
type Ring struct {
	mu      sync.Mutex
	current Key
	others  []Key
}

// NewRing returns a ring that writes with current and reads with others, too.
func NewRing(current Key, others ...Key) *Ring {
	return &Ring{current: current, others: slices.Clone(others)}
}

// Current returns the key to write with.
func (r *Ring) Current() Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

// Rotate makes key current and keeps the previous key for reading.
func (r *Ring) Rotate(key Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if key == r.current {
		return
	}
	r.others = append(slices.DeleteFunc(r.others, func(k Key) bool { return k == key }), r.current)
	r.current = key
}

// Forget drops all old keys. Call it once no file needs them.
func (r *Ring) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.others = nil
}

// Open tries [Open] with each key and returns the one that matches, or ErrKey.
func (r *Ring) Open(kind Kind, header []byte) (*Box, Key, error) {
	r.mu.Lock()
	keys := append([]Key{r.current}, r.others...)
	r.mu.Unlock()
	var err error
	for _, key := range keys {
		var box *Box
		if box, _, err = Open(kind, key, header); err == nil {
			return box, key, nil
		}
		if !errors.Is(err, ErrKey) {
			break
		}
	}
	return nil, Key{}, err
}

// String keeps keys out of messages.
func (*Ring) String() string { return "[secret]" }

// GoString keeps keys out of %#v.
func (*Ring) GoString() string { return "[secret]" }
