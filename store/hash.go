package store

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/model"
	"skep/store/trie"
)

// Hash returns a SHA-256 hash of all objects. It encodes the whole state, and is
// comparable only within one build.
func (s *Snapshot) Hash() ([sha256.Size]byte, error) {
	h := sha256.New()
	if _, err := s.writeRecords(h); err != nil {
		return [sha256.Size]byte{}, fmt.Errorf("hash the state: %w", err)
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

// Digest is an incremental, non-cryptographic checksum of a state. Updating it takes
// time proportional to the changes. Equal states have equal digests regardless of
// history. The zero Digest describes the empty state.
type Digest struct {
	state *Snapshot
	// sums holds the sums, modulo 2^64, of two independent hashes of each object.
	sums [2]uint64
}

// digestFormat is the first byte of a digest. It must change whenever the hashed bytes
// or the numbering of kinds change.
const digestFormat = 1

// Bytes returns the digest's wire form. See [Comparable].
func (d Digest) Bytes() []byte {
	b := []byte{digestFormat}
	b = binary.BigEndian.AppendUint64(b, d.sums[0])
	return binary.BigEndian.AppendUint64(b, d.sums[1])
}

// Comparable reports whether two encoded digests use the same format.
func Comparable(a, b []byte) bool { return len(a) > 0 && len(b) > 0 && a[0] == b[0] }

// Next returns the digest of s.
func (d Digest) Next(s *Snapshot) (Digest, error) {
	from := d.state
	if from == nil {
		from = empty()
	}
	h := hasher{sums: d.sums}
	for kind, t := range s.tables() {
		for old, new := range t.since(from.table(kind)) {
			if err := h.add(kind, old, false); err != nil {
				return d, err
			}
			if err := h.add(kind, new, true); err != nil {
				return d, err
			}
		}
	}
	return Digest{state: s, sums: h.sums}, nil
}

type hasher struct {
	buf    []byte
	sums   [2]uint64
	seeded xxhash.Digest
}

// add adds o to the sums, or subtracts it if present is false. It ignores nil.
func (h *hasher) add(kind Kind, o Object, present bool) error {
	if o == nil {
		return nil
	}
	var err error
	if h.buf, err = appendForDigest(h.buf[:0], o); err != nil {
		return fmt.Errorf("hash %s %s: %w", kind, o.GetId(), err)
	}
	for i := range h.sums {
		h.seeded.ResetWithSeed(uint64(kind)<<1 | uint64(i))
		_, _ = h.seeded.Write(h.buf) // never fails
		if present {
			h.sums[i] += h.seeded.Sum64()
		} else {
			h.sums[i] -= h.seeded.Sum64()
		}
	}
	return nil
}

// appendForDigest appends the bytes that are hashed for o. In digest format 1, a
// task's spec and service annotations come after all of its other fields.
func appendForDigest(b []byte, o Object) ([]byte, error) {
	t, ok := o.(*api.Task)
	if !ok {
		return appendMessage(b, o)
	}
	head := model.Shallow(t)
	head.Spec, head.ServiceAnnotations = nil, nil
	b, err := appendMessage(b, head)
	if err != nil {
		return nil, err
	}
	return appendMessage(b, &api.Task{Spec: t.Spec, ServiceAnnotations: t.ServiceAnnotations})
}

// since yields the (old, new) pairs that differ from old, a table of the same kind. A
// missing object is nil.
func (t *tableOf[T]) since(old table) iter.Seq2[Object, Object] {
	return func(yield func(Object, Object) bool) {
		same := func(a, b T) bool { return Object(a) == Object(b) }
		for _, d := range trie.Since(t.objects, old.(*tableOf[T]).objects, same) {
			if !yield(orNil(d.Old, d.HadOld), orNil(d.New, d.HasNew)) {
				return
			}
		}
	}
}

func orNil[T Object](o T, present bool) Object {
	if !present {
		return nil
	}
	return o
}
