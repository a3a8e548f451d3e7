package orchestrator

import (
	"maps"
	"testing"

	"skep/store"
	"skep/store/storetest"
)

func TestViewMatchesRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &view{} })
}

// Equal ignores the free-slot search hint, a lower bound that depends on earlier queries.
func (v *view) Equal(o store.View) bool {
	if !maps.EqualFunc(v.blocked, o.(*view).blocked, maps.Equal) {
		return false
	}
	return maps.Equal(v.global, o.(*view).global) && maps.EqualFunc(v.services, o.(*view).services, func(a, b *slotTable) bool {
		return a.tasks == b.tasks && a.filled == b.filled && maps.EqualFunc(a.blocks, b.blocks, func(x, y *[blockSize]count) bool { return *x == *y }) &&
			a.missing() == b.missing()
	})
}

func TestTheLowestMissingSlotIsFoundAgain(t *testing.T) {
	t.Parallel()
	s := &slotTable{blocks: map[uint64]*[blockSize]count{}, free: 1}
	for slot := range uint64(200) {
		s.add(slot+1, 1, true, true)
	}
	s.add(1<<60, 1, true, true)
	if got := s.missing(); got != 201 {
		t.Errorf("after 200: got %d, want 201", got)
	}
	s.add(70, -1, true, true)
	s.add(150, -1, true, true)
	if got := s.missing(); got != 70 {
		t.Errorf("after 70 and 150 went: got %d, want 70", got)
	}
	s.add(70, 1, true, true)
	if got := s.missing(); got != 150 {
		t.Errorf("after 70 came back: got %d, want 150", got)
	}
	if got, want := s.size(), uint64(200); got != want {
		t.Errorf("got %d members, want %d", got, want)
	}
}
