package manager

import (
	"io"

	"skep/raft"
	"skep/store"
)

// replica adapts the store to raft's state machine interface.
type replica struct {
	store *store.Store
	// term is the current term while this manager is the leader, and 0 otherwise.
	term watched[uint64]
	// compare, if set, is called at every index that is a multiple of digestInterval.
	compare func(index uint64, state func() *store.Snapshot)
	// last is the index that the state corresponds to. lastValid is false right after a restore.
	last      uint64
	lastValid bool
}

// advance records that the current state is valid up to index.
func (r *replica) advance(index uint64) {
	if due := index / digestInterval * digestInterval; r.lastValid && due > r.last && r.compare != nil {
		r.compare(due, r.store.Read)
	}
	r.last, r.lastValid = index, true
}

func (r *replica) Apply(entries []raft.Entry) error {
	batch := make([]store.Entry, 0, len(entries)) // entries up to the next comparison point
	for i, e := range entries {
		if len(batch) == 0 {
			r.advance(e.Index - 1)
		}
		batch = append(batch, store.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
		if i < len(entries)-1 && (entries[i+1].Index-1)/digestInterval == (batch[0].Index-1)/digestInterval {
			continue
		}
		if err := r.store.Apply(batch...); err != nil {
			return err
		}
		batch = batch[:0]
	}
	return nil
}

func (r *replica) Applied(index, term uint64) {
	r.store.Applied(index, term)
	r.advance(index)
}

func (r *replica) Gather(term uint64) [][]byte { return r.store.Gather(term) }

func (r *replica) Refused(data [][]byte) { r.store.Refused(data) }

func (r *replica) Lead(term uint64) {
	r.store.Lead(term)
	r.term.set(term)
}

// Follow clears the term before failing pending writes, so that their callers see the leadership
// loss.
func (r *replica) Follow() {
	r.term.set(0)
	r.store.Follow()
}

func (r *replica) End() { r.store.End() }

func (r *replica) Snapshot() (raft.Snapshot, error) { return r.store.Read(), nil }

func (r *replica) Restore(from io.Reader, _ func()) error {
	r.lastValid = false
	return r.store.Restore(from)
}
