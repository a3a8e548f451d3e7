package store

import "sync"

// NewLocal returns a leader store that commits transactions immediately, in memory. It
// is for tests, simulations and offline edits.
func NewLocal(cfg Config) *Store {
	s := New(cfg)
	s.SetLog(&memoryLog{store: s})
	s.Lead(1)
	return s
}

// NewFork is like NewLocal, but starts from a snapshot of another store. Writes to the
// fork do not affect that store.
func NewFork(from *Snapshot, cfg Config) *Store {
	s := New(cfg)
	s.committed.Store(from)
	s.applied = from.version
	s.SetLog(&memoryLog{store: s, index: from.version})
	s.Lead(1)
	return s
}

type memoryLog struct {
	mu    sync.Mutex
	store *Store
	index uint64
}

func (m *memoryLog) Wake() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.mu.Lock()
	term, version := m.store.leaderTerm, m.store.lastVersion
	m.store.mu.Unlock()
	for _, d := range m.store.Gather(term) {
		m.index = max(m.index+1, version) // catches up with the version after Restore
		if err := m.store.Apply(Entry{m.index, term, d}); err != nil {
			panic("store: apply local entry: " + err.Error())
		}
	}
}
