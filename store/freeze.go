package store

import (
	"fmt"
	"hash/fnv"
	"sync"

	"google.golang.org/protobuf/proto"
)

// frozen detects mutation of stored objects by hashing them. A nil *frozen is disabled.
type frozen struct {
	mu     sync.Mutex
	hashes map[Object]uint64
}

func newFrozen(on bool) *frozen {
	if !on {
		return nil
	}
	return &frozen{hashes: map[Object]uint64{}}
}

// record checks the replaced objects and hashes the new ones.
func (f *frozen) record(changes []Change) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		if c.Old != nil {
			f.check(c.Old)
		}
		if c.New != nil {
			f.hashes[c.New] = hashOf(c.New)
		}
	}
}

// check panics if o was modified. Objects loaded by Restore are not tracked.
func (f *frozen) check(o Object) {
	if want, ok := f.hashes[o]; ok && want != hashOf(o) {
		panic(fmt.Sprintf("store: %s %s was changed after it was stored: copy what you change", KindOf(o), o.GetId()))
	}
}

func hashOf(o Object) uint64 {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	if err != nil {
		panic(fmt.Sprintf("store: %s %s cannot be encoded: %v", KindOf(o), o.GetId(), err))
	}
	h := fnv.New64a()
	h.Write(data)
	return h.Sum64()
}

// CheckFrozen panics with the ID of an object that was changed after it was
// stored. Without Config.Freeze it does nothing.
func (s *Store) CheckFrozen() {
	if s.frozen == nil {
		return
	}
	head := s.Proposed()
	s.frozen.mu.Lock()
	defer s.frozen.mu.Unlock()
	for _, t := range head.tables() {
		for o := range t.all() {
			s.frozen.check(o)
		}
	}
}
