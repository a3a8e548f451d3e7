package store

import (
	"iter"
	"strings"

	"github.com/cespare/xxhash/v2"

	"skep/store/trie"
)

// Table holds all objects of one kind. A table obtained in a transaction is valid until
// the transaction's next write or its end.
type Table[T Object] struct {
	objects trie.Map[string, T]
	names   trie.Map[string, string] // lower-case name to ID
	edit    *trie.Edit               // of the last transaction that wrote to it
}

func newTable[T Object]() Table[T] {
	return Table[T]{
		objects: trie.New[string, T](xxhash.Sum64String),
		names:   trie.New[string, string](xxhash.Sum64String),
	}
}

// Get returns the object with the given ID.
func (t Table[T]) Get(id string) (T, bool) { return trie.Get(t.objects, id) }

// Named looks up an object by name, ignoring case. It never finds nodes or tasks, whose
// names are not unique.
func (t Table[T]) Named(name string) (T, bool) {
	if id, ok := trie.Get(t.names, strings.ToLower(name)); ok {
		return trie.Get(t.objects, id)
	}
	var none T
	return none, false
}

// Len returns the number of objects.
func (t Table[T]) Len() int { return trie.Len(t.objects) }

// All yields every object; equal tables yield in the same order.
func (t Table[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		t.edit.Share()
		for _, o := range trie.All(t.objects) {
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
	replace(e *trie.Edit, old, new Object)
	add(e *trie.Edit, o Object) (holder string, added bool)
	all() iter.Seq[Object]
	since(old table) iter.Seq2[Object, Object]
	count() int
}

// tableOf implements table. It is a separate type, which no field of Snapshot has, because each package that imports
// the store compiles all methods of the generic types that it can reach. See ADR 7.
type tableOf[T Object] Table[T]

func asTable[T Object](t *Table[T]) table { return (*tableOf[T])(t) }

func (t *tableOf[T]) get(id string) Object {
	if o, ok := trie.Get(t.objects, id); ok {
		return o
	}
	return nil
}

func (t *tableOf[T]) idByName(name string) (string, bool) {
	return trie.Get(t.names, strings.ToLower(name))
}

// add inserts o. If its ID or name is taken, add changes nothing and returns the ID of
// the conflicting object.
func (t *tableOf[T]) add(e *trie.Edit, o Object) (holder string, added bool) {
	t.edit = e
	id, name := o.GetId(), strings.ToLower(NameOf(o))
	if t.objects, added = trie.Add(t.objects, e, id, o.(T)); !added || name == "" {
		return id, added
	}
	if t.names, added = trie.Add(t.names, e, name, id); !added {
		t.objects = trie.Delete(t.objects, e, id)
		id, _ = trie.Get(t.names, name)
	}
	return id, added
}

// replace replaces old with new. One of them may be nil.
func (t *tableOf[T]) replace(e *trie.Edit, old, new Object) {
	t.edit = e
	var prev, cur string
	if old != nil {
		prev = NameOf(old)
	}
	if new != nil {
		cur = NameOf(new)
		t.objects = trie.Set(t.objects, e, new.GetId(), new.(T))
	} else {
		t.objects = trie.Delete(t.objects, e, old.GetId())
	}
	if prev == cur {
		return
	}
	if prev != "" {
		// Another leader's entries may duplicate a name. The last writer owns it.
		if id, _ := t.idByName(prev); id == old.GetId() {
			t.names = trie.Delete(t.names, e, strings.ToLower(prev))
		}
	}
	if cur != "" {
		t.names = trie.Set(t.names, e, strings.ToLower(cur), new.GetId())
	}
}

func (t *tableOf[T]) all() iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for o := range Table[T](*t).All() {
			if !yield(o) {
				return
			}
		}
	}
}

func (t *tableOf[T]) count() int { return trie.Len(t.objects) }
