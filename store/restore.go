package store

import (
	"bufio"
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
	"skep/store/trie"
)

// Restore replaces the state with one written by WriteTo, and forces subscribers to
// resync. Trailing data is an error. On error the state is unchanged.
func (s *Store) Restore(r io.Reader) error {
	next, err := load(bufio.NewReaderSize(r, 64<<10))
	if err != nil {
		return fmt.Errorf("restore the state: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed.Store(next)
	s.metrics.replaced(next)
	s.feed.reset()
	s.failInDoubt(model.Unknown, lostInFlight) // the snapshot may or may not include them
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
	for b := range parallelMap(readBatches(r, used), recordBatch.decode) {
		for i := range b.actions {
			a := &b.actions[i]
			if err := a.checkRecord(&last); err != nil {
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
	s.indexTasks(tasks)
	return nil
}

// checkRecord checks that a is a create action that sorts after last.
func (a *decoded) checkRecord(last *decoded) error {
	id := a.object.GetId()
	switch {
	case a.action != api.StoreActionKind_STORE_ACTION_CREATE:
		return fmt.Errorf("%s %s: expected a create action", a.kind, id)
	case a.kind < last.kind, a.kind == last.kind && id <= last.object.GetId():
		return fmt.Errorf("%s %s is out of order", a.kind, id)
	}
	return nil
}

// recordBatch is a group of records decoded together.
type recordBatch struct {
	first   uint64 // number of the first record, from 1
	data    []byte // concatenated records
	ends    []int
	actions []decoded
	err     error // the error that ended reading or decoding
}

const (
	// batchBytes is the target size of a recordBatch.
	batchBytes = 128 << 10
	// batchSlack is spare capacity for the record that crosses batchBytes.
	batchSlack = 4 << 10
)

// readBatches yields all records, recycling buffers from used.
func readBatches(r *bufio.Reader, used <-chan recordBatch) iter.Seq[recordBatch] {
	return func(yield func(recordBatch) bool) {
		for first, more := uint64(1), true; more; {
			var b recordBatch
			select {
			case old := <-used:
				b = recordBatch{data: old.data[:0], ends: old.ends[:0], actions: old.actions[:0]}
			default:
				b.data = make([]byte, 0, batchBytes+batchSlack)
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

// read fills the batch. It returns false at the end of the input or on error.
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

// appendFrom appends n bytes from r. It allocates as data arrives, because n is
// untrusted.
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

func (b recordBatch) decode() recordBatch {
	var p parser
	b.actions = slices.Grow(b.actions, len(b.ends))
	from := 0
	for i, end := range b.ends {
		a, err := p.decodeAction(b.data[from:end])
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
func (s *Snapshot) indexTasks(tasks []*api.Task) {
	var group sync.WaitGroup
	group.Go(func() {
		s.Tasks.objects = trie.Collect(xxhash.Sum64String, len(tasks), func(yield func(string, *api.Task) bool) {
			for _, t := range tasks {
				if !yield(t.Id, t) {
					return
				}
			}
		})
	})
	group.Go(func() { s.slots = collectSlots(tasks) })
	group.Go(func() {
		nodes := groupBy(tasks, (*api.Task).GetNodeId)
		delete(nodes, "")
		s.byNode = collect(xxhash.Sum64String, nodes)
	})
	group.Wait()
}
