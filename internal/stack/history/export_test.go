package history

import (
	"skep/api/skep"
	"skep/store"
)

func Compare(s *store.Snapshot, before, after *skep.StackContent) []*skep.StackChange {
	return compare(s, before, after, false)
}
