package store

import "sync"

// NewLocal returns a store that leads and whose log is its own memory: transactions
// are committed at once. It is for tests of what works
// on a store, and for simulations.
func NewLocal(cfg Config) *Store {
	s := New(cfg)
	s.SetLog(&memory{store: s})
	s.Lead(1)
	return s
}

type memory struct {
	mu    sync.Mutex
	store *Store
	index uint64
}

func (m *memory) Wake() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.mu.Lock()
	term, version := m.store.ledIn, m.store.given
	m.store.mu.Unlock()
	for _, d := range m.store.Gather(term) {
		m.index = max(m.index+1, version) // also after Restore
		if err := m.store.Apply(Entry{m.index, term, d}); err != nil {
			panic("store: apply local entry: " + err.Error())
		}
	}
}
