package store_test

import (
	"slices"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/store"
)

// heldLog holds proposals until the test commits or refuses them.
type heldLog struct {
	store *store.Store

	mu    sync.Mutex
	term  uint64
	held  [][]byte
	index uint64
	busy  bool // if set, Wake does not gather
}

func (l *heldLog) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.busy {
		l.held = append(l.held, l.store.Gather(l.term)...)
	}
}

// gather collects the proposals queued while the log was busy.
func (l *heldLog) gather() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = append(l.held, l.store.Gather(l.term)...)
}

// commit applies the next n entries.
func (l *heldLog) commit(t testing.TB, s *store.Store, n int) {
	t.Helper()
	for range n {
		must(t, s.Apply(store.Entry{Index: l.next(), Term: 1, Data: l.pop()}))
	}
}

func (l *heldLog) pop() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.held[0]
	l.held = l.held[1:]
	return d
}

// next allocates an index.
func (l *heldLog) next() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	return l.index
}

// take removes and returns held entry i.
func (l *heldLog) take(i int) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.held[i]
	l.held = slices.Delete(l.held, i, i+1)
	return d
}

func (l *heldLog) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.held)
}

// held returns a leader's store and its log.
func held(cfg store.Config) (*store.Store, *heldLog) {
	l := &heldLog{term: 1}
	cfg.Log = l
	cfg.Freeze = true
	l.store = store.New(cfg)
	l.store.Lead(1)
	return l.store, l
}

// entry encodes actions as another manager would.
func entry(t testing.TB, actions ...*api.StoreAction) []byte {
	t.Helper()
	data, err := proto.Marshal(&api.InternalRaftRequest{Id: 77, Action: actions})
	must(t, err)
	return data
}

func createAction(v *api.Service) *api.StoreAction {
	return &api.StoreAction{Action: api.StoreActionKind_STORE_ACTION_CREATE, Target: &api.StoreAction_Service{Service: v}}
}

// written sets the object's version, as a leader would.
func written(v *api.Service, version uint64) *api.Service {
	v.Meta = &api.Meta{Version: &api.Version{Index: version}}
	return v
}

func versionOf(t testing.TB, s *store.Snapshot, serviceID string) uint64 {
	t.Helper()
	v, ok := s.Services.Get(serviceID)
	if !ok {
		t.Fatalf("there is no service %s", serviceID)
	}
	return v.Meta.Version.Index
}
