package store

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
)

// Tx is a transaction. Reads through the embedded Snapshot see its own writes.
// It is valid until the function that it was given to returns: the next transaction writes to the
// same Snapshot, of which only the objects may be kept.
type Tx struct {
	*Snapshot

	now      time.Time
	stamps   *stamps
	created  *api.Meta // what all have in common that it creates
	writes   []Change  // every write, in order
	removed  bool      // something was
	again    bool      // an object may have been written twice
	reported int       // how many of them Writes returned
	silent   []Observer
	ended    bool
}

// stamps are what all that a transaction writes has in common, and the first meta that it writes: who looks at that of
// an object finds the version beside it.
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

// Now returns the time that the transaction stamps on what it writes.
func (tx *Tx) Now() time.Time { return tx.now }

// meta returns that of an object which was created at a time and is written now.
func (tx *Tx) meta(created *timestamppb.Timestamp) *api.Meta {
	m := &tx.stamps.meta
	if m.Version != nil {
		m = &api.Meta{}
	}
	m.Version, m.CreatedAt, m.UpdatedAt = &tx.stamps.version, created, &tx.stamps.now
	return m
}

// Create adds o, which belongs to the store from then on. The error is of kind
// Exists if its ID or its name is taken.
func (tx *Tx) Create(o Object) error {
	kind, err := writable(o)
	if err != nil {
		return err
	}
	tx.mustBeOpen()
	switch holder, added := tx.own(kind).add(tx.edit, o); {
	case added:
	case holder == o.GetId():
		return model.Errorf(model.Exists, "%s %s already exists", kind, holder)
	default:
		return errNameTaken(kind, NameOf(o))
	}
	if tx.created == nil {
		// Later versions of the object keep this time. If it were in the stamps, each would keep those alive, and
		// with them what they refer to.
		tx.created = tx.meta(&timestamppb.Timestamp{Seconds: tx.stamps.now.Seconds, Nanos: tx.stamps.now.Nanos})
	}
	setMeta(o, tx.created)
	tx.note(Change{kind, nil, o})
	tx.move(kind, nil, o)
	return nil
}

// Update puts o in the place of the object with its ID; it belongs to the store
// from then on. o must carry the version of the stored object, otherwise the
// error is of kind Conflict. An object that equals the stored one, but for its
// meta, writes nothing.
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
	if same(old, o) {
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

// Writes returns what the transaction did since the last call, write by write,
// so that views can be kept current in the middle of it.
func (tx *Tx) Writes() []Change {
	w := tx.writes[tx.reported:len(tx.writes):len(tx.writes)]
	tx.reported = len(tx.writes)
	return w
}

// Silent keeps the changes of this transaction from o, which learns of them by
// Writes. If the transaction fails, o is reset instead.
func (tx *Tx) Silent(o Observer) { tx.silent = append(tx.silent, o) }

// Wrote reports whether the version that o carries is of this transaction.
func (tx *Tx) Wrote(o Object) bool { return o.GetMeta().GetVersion() == &tx.stamps.version }

func (tx *Tx) write(kind Kind, old, new Object) {
	tx.mustBeOpen()
	tx.note(Change{kind, old, new}) // first: what is taken back is all that may have changed
	tx.replace(kind, old, new)
}

// mustBeOpen panics once the function that had the transaction has returned: what it would write to is a head by now.
func (tx *Tx) mustBeOpen() {
	if tx.ended {
		panic("store: a transaction was written to after its function returned")
	}
}

// note takes in what was written.
func (tx *Tx) note(c Change) {
	if c.Old == nil {
		tx.again = tx.again || tx.removed
	} else {
		tx.again = tx.again || tx.Wrote(c.Old)
	}
	tx.removed = tx.removed || c.New == nil
	tx.writes = append(tx.writes, c)
}

func (tx *Tx) checkName(kind Kind, o Object) error {
	name := NameOf(o)
	if name == "" {
		return nil
	}
	if id, taken := tx.table(kind).holder(name); taken && id != o.GetId() {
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

// changes returns the writes, those to one object merged into one change, in the order of first
// writes. What was created and removed leaves no trace.
func (tx *Tx) changes() []Change {
	if !tx.again {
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
