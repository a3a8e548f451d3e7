package store

import (
	"iter"
	"strings"

	"github.com/cespare/xxhash/v2"

	"skep/store/hamt"
)

// Table holds all objects of one kind. A table obtained in a transaction is valid until
// the transaction's next write or its end.
type Table[T Object] struct {
	objects hamt.Map[string, T]
	names   hamt.Map[string, string] // lower-case name to ID
	edit    *hamt.Edit               // of the last transaction that wrote to it
}

func newTable[T Object]() Table[T] {
	return Table[T]{
		objects: hamt.New[string, T](xxhash.Sum64String),
		names:   hamt.New[string, string](xxhash.Sum64String),
	}
}

// Get returns the object with the given ID.
func (t Table[T]) Get(id string) (T, bool) { return t.objects.Get(id) }

// Named looks up an object by name, ignoring case. It never finds nodes or tasks, whose
// names are not unique.
func (t Table[T]) Named(name string) (T, bool) {
	if id, ok := t.names.Get(strings.ToLower(name)); ok {
		return t.objects.Get(id)
	}
	var none T
	return none, false
}

// Len returns the number of objects.
func (t Table[T]) Len() int { return t.objects.Len() }

// All yields every object; equal tables yield in the same order.
func (t Table[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		t.edit.Share()
		for _, o := range t.objects.All() {
			if !yield(o) {
				return
			}
		}
	}
}

// table is the kind-independent interface of Table.
type table interface {
	get(id string) Object
	idByName(name string) (id string, ok bool)
	replace(e *hamt.Edit, old, new Object)
	add(e *hamt.Edit, o Object) (holder string, added bool)
	all() iter.Seq[Object]
	since(old table) iter.Seq2[Object, Object]
	count() int
}

func (t *Table[T]) get(id string) Object {
	if o, ok := t.objects.Get(id); ok {
		return o
	}
	return nil
}

func (t *Table[T]) idByName(name string) (string, bool) {
	return t.names.Get(strings.ToLower(name))
}

// add inserts o. If its ID or name is taken, add changes nothing and returns the ID of
// the conflicting object.
func (t *Table[T]) add(e *hamt.Edit, o Object) (holder string, added bool) {
	t.edit = e
	id, name := o.GetId(), strings.ToLower(NameOf(o))
	if t.objects, added = t.objects.Add(e, id, o.(T)); !added || name == "" {
		return id, added
	}
	if t.names, added = t.names.Add(e, name, id); !added {
		t.objects = t.objects.Delete(e, id)
		id, _ = t.names.Get(name)
	}
	return id, added
}

// replace replaces old with new. One of them may be nil.
func (t *Table[T]) replace(e *hamt.Edit, old, new Object) {
	t.edit = e
	var prev, cur string
	if old != nil {
		prev = NameOf(old)
	}
	if new != nil {
		cur = NameOf(new)
		t.objects = t.objects.Set(e, new.GetId(), new.(T))
	} else {
		t.objects = t.objects.Delete(e, old.GetId())
	}
	if prev == cur {
		return
	}
	if prev != "" {
		// Another leader's entries may duplicate a name. The last writer owns it.
		if id, _ := t.idByName(prev); id == old.GetId() {
			t.names = t.names.Delete(e, strings.ToLower(prev))
		}
	}
	if cur != "" {
		t.names = t.names.Set(e, strings.ToLower(cur), new.GetId())
	}
}

func (t *Table[T]) all() iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for o := range t.All() {
			if !yield(o) {
				return
			}
		}
	}
}

func (t *Table[T]) count() int { return t.objects.Len() }
