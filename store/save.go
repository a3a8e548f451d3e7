package store

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"runtime"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"skep/api"
	"skep/model"
	"skep/store/hamt"
)

// The form of a saved state: magic, format, version of the last transaction;
// then a record for each object, in the order of kinds and IDs, which is a
// StoreAction behind its length; then a zero and the number of records, so that
// a stream that was cut short is not taken for a smaller state.
const (
	magic     = "skepstor"
	format    = 1
	maxRecord = 64 << 20
)

// WriteTo writes the state; equal states are written as equal bytes. In memory
// it holds the encoding of one object, and the order of one kind's objects at
// 24 bytes each.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := &counter{w: w}
	b := bufio.NewWriterSize(out, 64<<10)
	b.WriteString(magic) // errors stay with b until Flush
	b.Write(binary.AppendUvarint(nil, format))
	b.Write(binary.AppendUvarint(nil, s.version))
	n, err := s.writeRecords(b)
	if err != nil {
		return out.n, err
	}
	b.Write(binary.AppendUvarint(nil, 0))
	b.Write(binary.AppendUvarint(nil, n))
	err = b.Flush()
	return out.n, err
}

// WriteAtEase calls WriteTo. It implements raft.Snapshot.
func (s *Snapshot) WriteAtEase(w io.Writer, _ func()) (int64, error) { return s.WriteTo(w) }

func (s *Snapshot) writeRecords(w io.Writer) (n uint64, err error) {
	var length, record []byte
	for kind, t := range s.tables() {
		for _, p := range placed(t) {
			o := p.object
			record, err = appendMessage(record[:0], newAction(api.StoreActionKind_STORE_ACTION_CREATE, o))
			if err != nil {
				return n, fmt.Errorf("save %s %s: %w", kind, o.GetId(), err)
			}
			length = binary.AppendUvarint(length[:0], uint64(len(record)))
			if _, err := w.Write(length); err != nil {
				return n, err
			}
			if _, err := w.Write(record); err != nil {
				return n, err
			}
			n++
		}
	}
	return n, nil
}

// place is where an object stands in the order of IDs. Most IDs are told apart by how they begin,
// without a look at the objects, which lie anywhere in memory: that look was half of what a snapshot costs.
type place struct {
	begins uint64
	object Object
}

func placed(t table) []place {
	objects := make([]place, 0, t.count())
	for o := range t.all() {
		var first [8]byte
		copy(first[:], o.GetId())
		objects = append(objects, place{binary.BigEndian.Uint64(first[:]), o})
	}
	slices.SortFunc(objects, func(a, b place) int {
		if a.begins != b.begins {
			return cmp.Compare(a.begins, b.begins)
		}
		return cmp.Compare(a.object.GetId(), b.object.GetId())
	})
	return objects
}

type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// Restore replaces the state by a saved one, behind which nothing may follow. Subscribers
// are told to resync. With an error the state is as it was.
func (s *Store) Restore(r io.Reader) error {
	next, err := load(bufio.NewReaderSize(r, 64<<10))
	if err != nil {
		return fmt.Errorf("restore the state: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed.Store(next)
	s.metrics.replaced(next)
	s.feed.replaced()
	s.strand(model.Unknown, lostInFlight) // it may be in there, or not
	s.rebase()
	return nil
}

func load(r *bufio.Reader) (*Snapshot, error) {
	head := make([]byte, len(magic))
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("read the header: %w", err)
	}
	if string(head) != magic {
		return nil, fmt.Errorf("not a saved state: unexpected header %q", head)
	}
	f, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, fmt.Errorf("read the format: %w", err)
	}
	switch {
	case f == 0:
		return nil, errors.New("invalid format 0")
	case f > format:
		return nil, fmt.Errorf("format %d is newer than this release supports (up to %d): run the release that wrote it, or a newer one", f, format)
	}
	version, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, fmt.Errorf("read the version: %w", err)
	}
	s := empty().begin()
	s.version = version
	if err := s.readRecords(r); err != nil {
		return nil, err
	}
	switch _, err := r.ReadByte(); {
	case err == nil:
		return nil, errors.New("unexpected data after the state")
	case !errors.Is(err, io.EOF):
		return nil, fmt.Errorf("read the end: %w", err)
	}
	s.seal()
	return s, nil
}

// readRecords decodes records in parallel and builds the task tables in bulk at the
// end. It dominates a manager's startup time.
func (s *Snapshot) readRecords(r *bufio.Reader) error {
	var last decoded
	var tasks []*api.Task
	d := newDecoder()
	used := make(chan recordBatch, runtime.GOMAXPROCS(0)+1)
	for b := range ahead(readBatches(r, used), recordBatch.decode) {
		for i := range b.actions {
			a := &b.actions[i]
			if err := a.follows(&last); err != nil {
				return fmt.Errorf("object %d: %w", b.first+uint64(i), err)
			}
			if err := d.complete(a); err != nil {
				return fmt.Errorf("object %d: %w", b.first+uint64(i), err)
			}
			s.share(nil, *a)
			if t, ok := a.object.(*api.Task); ok {
				tasks = append(tasks, t)
			} else {
				s.replace(a.kind, nil, a.object)
			}
			last = *a
		}
		if b.err != nil {
			return b.err
		}
		select {
		case used <- b:
		default:
		}
	}
	s.fill(tasks)
	return nil
}

// follows reports whether a may stand behind another record.
func (a *decoded) follows(last *decoded) error {
	id := a.object.GetId()
	switch {
	case a.action != api.StoreActionKind_STORE_ACTION_CREATE:
		return fmt.Errorf("%s %s: expected a create action", a.kind, id)
	case a.kind < last.kind, a.kind == last.kind && id <= last.object.GetId():
		return fmt.Errorf("%s %s is out of order", a.kind, id)
	}
	return nil
}

// recordBatch is records that are decoded together.
type recordBatch struct {
	first   uint64 // the number of the first, from 1
	data    []byte // of all, one behind the other
	ends    []int
	actions []decoded
	err     error // of what comes behind the records, or behind the actions
}

const (
	// batchBytes is how much is decoded at a time.
	batchBytes = 128 << 10
	// usualRecord is more than most records have.
	usualRecord = 4 << 10
)

// readBatches yields all records. It takes the room for them from used, if there is some.
func readBatches(r *bufio.Reader, used <-chan recordBatch) iter.Seq[recordBatch] {
	return func(yield func(recordBatch) bool) {
		for first, more := uint64(1), true; more; {
			var b recordBatch
			select {
			case old := <-used:
				b = recordBatch{data: old.data[:0], ends: old.ends[:0], actions: old.actions[:0]}
			default:
				b.data = make([]byte, 0, batchBytes+usualRecord)
			}
			b.first = first
			more = b.read(r)
			first += uint64(len(b.ends))
			if !yield(b) {
				return
			}
		}
	}
}

// read takes as many records as make a batch. It reports false at the end.
func (b *recordBatch) read(r *bufio.Reader) (more bool) {
	for len(b.data) < batchBytes {
		n := b.first + uint64(len(b.ends))
		length, err := binary.ReadUvarint(r)
		switch {
		case err != nil:
			b.err = fmt.Errorf("read object %d: truncated: %w", n, err)
		case length == 0:
			b.err = readEnd(r, n-1)
		case length > maxRecord:
			b.err = fmt.Errorf("read object %d: length %d exceeds the limit of %d bytes", n, length, maxRecord)
		default:
			if b.data, err = appendFrom(b.data, r, int(length)); err == nil {
				b.ends = append(b.ends, len(b.data))
				continue
			}
			b.err = fmt.Errorf("read object %d: truncated: %w", n, err)
		}
		return false
	}
	return true
}

// appendFrom appends n bytes. It grows with what comes, not with what is claimed.
func appendFrom(b []byte, r io.Reader, n int) ([]byte, error) {
	for n > 0 {
		at, some := len(b), min(n, batchBytes)
		b = slices.Grow(b, some)[:at+some]
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return b, err
		}
		n -= some
	}
	return b, nil
}

func readEnd(r *bufio.Reader, n uint64) error {
	want, err := binary.ReadUvarint(r)
	if err != nil {
		return fmt.Errorf("read the number of objects: %w", err)
	}
	if want != n {
		return fmt.Errorf("found %d objects, expected %d", n, want)
	}
	return nil
}

// decode decodes the records.
func (b recordBatch) decode() recordBatch {
	var room scratch
	b.actions = slices.Grow(b.actions, len(b.ends))
	from := 0
	for i, end := range b.ends {
		a, err := room.decodeAction(b.data[from:end])
		if err != nil {
			b.err = fmt.Errorf("object %d: %w", b.first+uint64(i), err)
			break
		}
		b.actions = append(b.actions, a)
		from = end
	}
	return b
}

// indexTasks builds the task table and its indexes concurrently.
func (s *Snapshot) fill(tasks []*api.Task) {
	var group sync.WaitGroup
	group.Go(func() {
		s.Tasks.objects = hamt.Collect(xxhash.Sum64String, len(tasks), func(yield func(string, *api.Task) bool) {
			for _, t := range tasks {
				if !yield(t.Id, t) {
					return
				}
			}
		})
	})
	group.Go(func() { s.slots = collectSlots(tasks) })
	group.Go(func() {
		nodes := grouped(tasks, (*api.Task).GetNodeId)
		delete(nodes, "")
		s.byNode = collect(xxhash.Sum64String, nodes)
	})
	group.Wait()
}
