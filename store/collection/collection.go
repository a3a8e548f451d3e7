package collection

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// Collection is the stored values of one resource kind.
type Collection[T any] struct {
	kind   string
	decode func(*api.Resource) (T, bool)
	encode func(T) (*api.Resource, error)
}

// New returns the collection of a kind in [state.Kinds]. decode must return false for nil and for a resource of
// another kind. encode chooses the resource's ID.
func New[T any](kind string, decode func(*api.Resource) (T, bool), encode func(T) (*api.Resource, error)) Collection[T] {
	return Collection[T]{kind, decode, encode}
}

// Get returns the value with a resource ID, and false if there is none.
func (c Collection[T]) Get(s *store.Snapshot, id string) (T, bool) {
	r, _ := s.Resources.Get(id)
	return c.decode(r)
}

// All returns the values in the order of their resource IDs.
func (c Collection[T]) All(s *store.Snapshot) []T {
	var all []T
	for r := range s.ResourcesOf(c.kind) {
		if value, ok := c.decode(r); ok {
			all = append(all, value)
		}
	}
	return all
}

// SortedBy returns the values in the order of their keys.
func (c Collection[T]) SortedBy(s *store.Snapshot, key func(T) string) []T {
	all := c.All(s)
	slices.SortFunc(all, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	return all
}

// Put creates or replaces a value.
func (c Collection[T]) Put(tx *store.Tx, value T) error {
	r, err := c.encode(value)
	if err != nil {
		return err
	}
	return Put(tx, r)
}

// Writer receives the writes of a control loop. A loop.Plan is one.
type Writer interface {
	Create(store.Object)
	Update(store.Object)
}

// Plan is [Collection.Put] for a control loop. It fails only if value cannot be encoded.
func (c Collection[T]) Plan(s *store.Snapshot, out Writer, value T) error {
	r, err := c.encode(value)
	if err == nil {
		write(s, out, r)
	}
	return err
}

// Remove deletes the value with a resource ID, and reports whether there was one.
func (c Collection[T]) Remove(tx *store.Tx, id string) (existed bool, _ error) {
	r, _ := tx.Resources.Get(id)
	if r.GetKind() != c.kind {
		return false, nil
	}
	return true, tx.Delete(r)
}

// Put creates or replaces an encoded resource, and takes ownership of it. It is for the kinds whose IDs do not
// follow from their values.
func Put(tx *store.Tx, r *api.Resource) error {
	out := txWriter{tx: tx}
	write(tx.Snapshot, &out, r)
	return out.err
}

// Register creates the extension of a kind unless it exists.
func Register(tx *store.Tx, kind string) error {
	out := txWriter{tx: tx}
	register(tx.Snapshot, &out, kind)
	return out.err
}

func write(s *store.Snapshot, out Writer, r *api.Resource) {
	if old, exists := s.Resources.Get(r.GetId()); exists {
		r.Meta = old.GetMeta()
		out.Update(r)
		return
	}
	register(s, out, r.GetKind())
	out.Create(r)
}

func register(s *store.Snapshot, out Writer, kind string) {
	if extension, needed := state.Registration(kind, s.Extensions.Named); needed {
		out.Create(extension)
	}
}

// txWriter writes to a transaction and keeps the first error.
type txWriter struct {
	tx  *store.Tx
	err error
}

func (w *txWriter) Create(o store.Object) {
	if w.err == nil {
		w.err = w.tx.Create(o)
	}
}

func (w *txWriter) Update(o store.Object) {
	if w.err == nil {
		w.err = w.tx.Update(o)
	}
}
