package store

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"skep/api"
)

// A saved state has this layout, with integers as uvarints:
//
//	magic | format | version | (length, StoreAction)... | 0 | record count
//
// Records are sorted by kind and ID. The trailer makes truncation detectable. load must
// be able to read every format from 1 to the current one.
const (
	magic     = "skepstor"
	format    = 1
	maxRecord = 64 << 20
)

// WriteTo streams the state to w. Equal states produce equal bytes. It needs 24 bytes
// of memory per object of the largest table.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := &countingWriter{w: w}
	b := bufio.NewWriterSize(out, 64<<10)
	b.WriteString(magic) // errors are reported by Flush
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
		for _, p := range sortedByID(t) {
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

// sortKey caches the first 8 bytes of an object's ID, so that most comparisons need not
// dereference the object.
type sortKey struct {
	prefix uint64
	object Object
}

func sortedByID(t table) []sortKey {
	objects := make([]sortKey, 0, t.count())
	for o := range t.all() {
		var first [8]byte
		copy(first[:], o.GetId())
		objects = append(objects, sortKey{binary.BigEndian.Uint64(first[:]), o})
	}
	slices.SortFunc(objects, func(a, b sortKey) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		return cmp.Compare(a.object.GetId(), b.object.GetId())
	})
	return objects
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
