package agent

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"skep/api"
)

// Storage keeps the tasks of a node across restarts of the agent. It is used by
// one agent at a time.
type Storage interface {
	// Load returns all records, in any order.
	Load() ([]Record, error)
	// Write atomically and durably updates and deletes records. A nil Task or Status keeps the
	// stored value.
	Write(changed []Record, deleted []string) error
}

// Record is one task of the node.
type Record struct {
	ID     string
	Task   *api.Task
	Status *api.TaskStatus
	// Gone means that the task is no longer assigned and must be removed.
	Gone bool
}

// Memory is an in-memory Storage for tests and simulated agents. The zero value is ready to use.
type Memory struct {
	mu      sync.Mutex
	records map[string]Record
}

// Load returns the records in order of their IDs.
func (m *Memory) Load() ([]Record, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.records), func(a, b Record) int { return strings.Compare(a.ID, b.ID) }), nil
}

// Write never fails.
func (m *Memory) Write(changed []Record, deleted []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.records == nil {
		m.records = make(map[string]Record)
	}
	for _, r := range changed {
		old := m.records[r.ID]
		if r.Task == nil {
			r.Task = old.Task
		}
		if r.Status == nil {
			r.Status = old.Status
		}
		m.records[r.ID] = r
	}
	for _, id := range deleted {
		delete(m.records, id)
	}
	return nil
}
