package store

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
)

// Tx is a transaction. Reads through the embedded Snapshot see its writes. The Tx and
// its Snapshot are valid only until the transaction function returns, but objects read
// from it may be retained.
type Tx struct {
	*Snapshot

	now        time.Time
	stamps     *stamps
	created    *api.Meta // shared by all objects that the transaction creates
	writes     []Change  // every write, in order
	removed    bool      // an object was removed
	needsMerge bool      // an object may have been written twice
	reported   int       // number of writes already returned by Writes
	silent     []Observer
	ended      bool
}

// stamps holds a transaction's version, time and first Meta in one allocation.
type stamps struct {
	version api.Version
	now     timestamppb.Timestamp
	meta    api.Meta
}

// newTx returns a transaction that writes to head.
func newTx(head *Snapshot, now time.Time, version uint64) *Tx {
	tx := &Tx{Snapshot: head, now: now, stamps: &stamps{}}
	tx.stamps.version.Index = version
	tx.stamps.now.Seconds, tx.stamps.now.Nanos = now.Unix(), int32(now.Nanosecond())
	return tx
}

// Now returns the transaction's timestamp.
func (tx *Tx) Now() time.Time { return tx.now }

// meta returns the Meta for an object written by this transaction.
func (tx *Tx) meta(created *timestamppb.Timestamp) *api.Meta {
	m := &tx.stamps.meta
	if m.Version != nil {
		m = &api.Meta{}
	}
	m.Version, m.CreatedAt, m.UpdatedAt = &tx.stamps.version, created, &tx.stamps.now
	return m
}

// Create adds o and takes ownership of it. The error is of kind Exists if its ID or
// name is taken.
func (tx *Tx) Create(o Object) error {
	kind, err := writable(o)
	if err != nil {
		return err
	}
	tx.mustBeOpen()
	switch holder, added := tx.mutableTable(kind).add(tx.edit, o); {
	case added:
	case holder == o.GetId():
		return model.Errorf(model.Exists, "%s %s already exists", kind, holder)
	default:
		return errNameTaken(kind, NameOf(o))
	}
	if tx.created == nil {
		// Allocate the creation time separately. Later versions of the object retain it, and
		// would otherwise keep the stamps alive.
		tx.created = tx.meta(&timestamppb.Timestamp{Seconds: tx.stamps.now.Seconds, Nanos: tx.stamps.now.Nanos})
	}
	setMeta(o, tx.created)
	tx.record(Change{kind, nil, o})
	tx.reindex(kind, nil, o)
	return nil
}

// Update replaces the object with o's ID and takes ownership of o. The error is of kind
// Conflict if o's version is not the stored one. Nothing is written if the objects
// differ only in Meta.
func (tx *Tx) Update(o Object) error {
	kind, err := writable(o)
	if err != nil {
		return err
	}
	old := tx.table(kind).get(o.GetId())
	if old == nil {
		return notFound(kind, o.GetId())
	}
	if o.GetMeta().GetVersion().GetIndex() != old.GetMeta().GetVersion().GetIndex() {
		return errOutOfSequence(kind, o.GetId())
	}
	if equalIgnoringMeta(old, o) {
		return nil
	}
	if err := tx.checkName(kind, o); err != nil {
		return err
	}
	setMeta(o, tx.meta(old.GetMeta().GetCreatedAt()))
	tx.write(kind, old, o)
	return nil
}

// Delete removes the object with o's kind and ID, whatever its version.
func (tx *Tx) Delete(o Object) error { return tx.Remove(KindOf(o), o.GetId()) }

// Remove removes an object. The error is of kind NotFound if there is none.
func (tx *Tx) Remove(kind Kind, id string) error {
	t := tx.table(kind)
	if t == nil {
		return model.Errorf(model.Internal, "remove %s: unknown object kind", id)
	}
	old := t.get(id)
	if old == nil {
		return notFound(kind, id)
	}
	tx.write(kind, old, nil)
	return nil
}

// Writes returns the individual writes since the last call, so that views can be
// updated during the transaction.
func (tx *Tx) Writes() []Change {
	w := tx.writes[tx.reported:len(tx.writes):len(tx.writes)]
	tx.reported = len(tx.writes)
	return w
}

// Silent suppresses this transaction's notifications to o, which must use Writes
// instead. If the transaction fails, o is reset.
func (tx *Tx) Silent(o Observer) { tx.silent = append(tx.silent, o) }

// Wrote reports whether o was written by this transaction.
func (tx *Tx) Wrote(o Object) bool { return o.GetMeta().GetVersion() == &tx.stamps.version }

func (tx *Tx) write(kind Kind, old, new Object) {
	tx.mustBeOpen()
	tx.record(Change{kind, old, new}) // record first, so that undo covers a panic in replace
	tx.replace(kind, old, new)
}

// mustBeOpen panics on a write after the transaction function has returned, which would
// corrupt a shared snapshot.
func (tx *Tx) mustBeOpen() {
	if tx.ended {
		panic("store: a transaction was written to after its function returned")
	}
}

func (tx *Tx) record(c Change) {
	if c.Old == nil {
		tx.needsMerge = tx.needsMerge || tx.removed
	} else {
		tx.needsMerge = tx.needsMerge || tx.Wrote(c.Old)
	}
	tx.removed = tx.removed || c.New == nil
	tx.writes = append(tx.writes, c)
}

func (tx *Tx) checkName(kind Kind, o Object) error {
	name := NameOf(o)
	if name == "" {
		return nil
	}
	if id, taken := tx.table(kind).idByName(name); taken && id != o.GetId() {
		return errNameTaken(kind, name)
	}
	return nil
}

func errNameTaken(kind Kind, name string) error {
	return model.Errorf(model.Exists, "name conflicts with an existing object: %s %s already exists", kind, name)
}

func writable(o Object) (Kind, error) {
	kind := KindOf(o)
	switch {
	case kind == 0:
		return 0, model.Errorf(model.Internal, "write %T: unknown object kind", o)
	case o.GetId() == "":
		return 0, model.Errorf(model.Invalid, "write %s: missing ID", kind)
	}
	return kind, nil
}

func notFound(kind Kind, id string) error {
	return model.Errorf(model.NotFound, "%s %s not found", kind, id)
}

func errOutOfSequence(kind Kind, id string) error {
	return model.Errorf(model.Conflict, "update out of sequence: %s %s was changed since it was read; read it again", kind, id)
}

// changes merges the writes into one change per object, in order of first write. It
// omits objects that were created and then removed.
func (tx *Tx) changes() []Change {
	if !tx.needsMerge {
		return tx.writes
	}
	type ref struct {
		kind Kind
		id   string
	}
	at := make(map[ref]int, len(tx.writes))
	folded := make([]Change, 0, len(tx.writes))
	for _, w := range tx.writes {
		r := ref{w.Kind, w.ID()}
		if i, ok := at[r]; ok {
			folded[i].New = w.New
			continue
		}
		at[r] = len(folded)
		folded = append(folded, w)
	}
	kept := folded[:0]
	for _, c := range folded {
		if c.Old != nil || c.New != nil {
			kept = append(kept, c)
		}
	}
	return kept
}
