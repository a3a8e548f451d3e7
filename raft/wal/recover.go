package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
)

// Recovered is the content of an opened log.
type Recovered struct {
	// ID and Owner are the member's raft ID and node ID.
	ID    uint64
	Owner string
	State HardState
	// Entries follow the index passed to Open.
	Entries []*raftpb.Entry
	// LastIndex and LastTerm identify the last entry, even if it was compacted.
	LastIndex, LastTerm uint64
	// Cut describes the torn batch that was truncated, if any.
	Cut *Cut
}

// Cut locates a torn batch.
type Cut struct {
	File string
	// Offset is the start of the batch. Bytes is the length truncated.
	Offset, Bytes int64
}

// Open opens the log and returns its hard state and the entries following index after,
// which is a snapshot's index or zero. It truncates a torn batch and starts a new
// segment. It returns ErrNone if there is no log, and a *seal.DamageError if the log is
// corrupt or does not reach back to after.
func Open(cfg Config, after uint64) (*Log, *Recovered, error) {
	cfg = cfg.withDefaults()
	scan, err := read(cfg, after)
	if err != nil {
		return nil, nil, err
	}
	if err := repair(cfg, scan); err != nil {
		return nil, nil, fmt.Errorf("open the raft log in %s: %w", cfg.Dir, err)
	}
	r := &scan.Recovered
	l := &Log{
		cfg: cfg, id: r.ID, owner: r.Owner, batch: scan.batch, last: scan.last,
		state: r.State, written: r.State, segments: scan.segments,
	}
	if scan.behind { // complete the interrupted Restart
		l.last = position{r.LastIndex, r.LastTerm}
	}
	next := scan.segments[len(scan.segments)-1].number + 1
	if err = l.startSegment(next, scan.end, nil); errors.Is(err, ErrFull) && cfg.ReserveDir != "" {
		err = l.startOnFullDisk(next, scan.end)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("create a raft log segment in %s: %w", cfg.Dir, err)
	}
	l.fillReserve()
	return l, r, nil
}

// repair removes temporary files and truncates the last segment.
func repair(cfg Config, s *scan) error {
	for _, name := range s.unfinished {
		if err := cfg.FS.Remove(cfg.Dir + "/" + name); err != nil {
			return err
		}
	}
	file, err := cfg.FS.OpenReadWrite(s.file)
	if err != nil {
		return err
	}
	// After a failed sync, the last batch may be marked clean in the page cache without
	// being on disk. Rewrite it so that this sync covers it. Truncating removes both a torn
	// batch and the preallocated zeros.
	_, err = file.WriteAt(s.tail, s.end-int64(len(s.tail)))
	return errors.Join(err, file.Truncate(s.end), file.Sync(), file.Close())
}

// scan reads a log from front to back.
type scan struct {
	Recovered
	after      uint64
	segments   []segment
	unfinished []string

	// The current read position.
	file    string
	end     int64  // of the last complete batch in file
	tail    []byte // raw bytes of that batch
	buf     []byte // read buffer, reused across segments
	batch   uint64 // number of the last complete batch
	last    position
	pending items // items of the incomplete batch
	open    bool  // a batch is incomplete
	// term is the term of the entry at index after, or 0 if unknown.
	term   uint64
	behind bool // the log lacks the received snapshot's entry
}

func read(cfg Config, after uint64) (*scan, error) {
	s := &scan{after: after}
	if err := s.list(cfg); err != nil {
		return nil, err
	}
	first, err := s.first(cfg)
	if err != nil {
		return nil, err
	}
	for i := first; i < len(s.segments); i++ {
		if err := s.segment(cfg, i, i == first, i == len(s.segments)-1); err != nil {
			return nil, err
		}
	}
	if cfg.Restart != nil && (s.last.index < after || s.term != 0 && s.term != *cfg.Restart) {
		s.behind = true
		s.Entries, s.State = nil, s.State.including(after, *cfg.Restart)
		s.LastIndex, s.LastTerm = after, *cfg.Restart
		return s, nil
	}
	if s.last.index < after {
		return nil, damage(s.file, s.end, "the log ends with entry %d, before the snapshot at %d", s.last.index, after)
	}
	if s.State.Commit > s.last.index {
		return nil, damage(s.file, s.end, "the log ends with entry %d, but its commit index is %d", s.last.index, s.State.Commit)
	}
	s.LastIndex, s.LastTerm = s.last.index, s.last.term
	return s, nil
}

// list finds the segments.
func (s *scan) list(cfg Config) error {
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil {
		return fmt.Errorf("list the raft log: %w", err)
	}
	for _, name := range names {
		if n, ok := segmentNumber(name); ok {
			info, err := cfg.FS.Stat(cfg.Dir + "/" + name)
			if err != nil {
				return fmt.Errorf("list the raft log: %w", err)
			}
			s.segments = append(s.segments, segment{number: n, size: info.Size()})
		} else if strings.HasSuffix(name, suffix+tmpSuffix) {
			s.unfinished = append(s.unfinished, name)
		}
	}
	slices.SortFunc(s.segments, func(a, b segment) int {
		if a.number < b.number {
			return -1
		}
		return 1
	})
	if len(s.segments) == 0 {
		return ErrNone
	}
	return nil
}

// first returns the oldest segment needed for the entries after s.after. Older segments
// are not read and may be missing.
func (s *scan) first(cfg Config) (int, error) {
	for i := len(s.segments) - 1; ; i-- {
		seg := &s.segments[i]
		name := segmentPath(cfg.Dir, seg.number)
		o, key, err := readOrigin(cfg, name, seg.number)
		if err != nil {
			return 0, err
		}
		seg.before, seg.key = o.before, key
		if o.before.index <= s.after {
			s.start(o)
			return i, nil
		}
		if seg.number == 1 {
			return 0, damage(name, seal.HeaderSize, "the first segment begins after entry %d", o.before.index)
		}
		if i == 0 || s.segments[i-1].number != seg.number-1 {
			return 0, damage(segmentPath(cfg.Dir, seg.number-1), 0,
				"the segment is missing; later segments start after entry %d, but entries after %d are needed", o.before.index, s.after)
		}
	}
}

// start initializes the scan from a segment's origin.
func (s *scan) start(o origin) {
	s.ID, s.Owner, s.State, s.last, s.batch = o.id, o.owner, o.state, o.before, o.prevBatch
	if s.last.index == s.after {
		s.term = s.last.term
	}
}

// readOrigin reads a segment's origin. It cannot be torn, because it is synced before
// the file is renamed.
func readOrigin(cfg Config, name string, number uint64) (origin, seal.Key, error) {
	const enough = 4096
	data, err := readFile(cfg.FS, name, enough, nil)
	if err != nil {
		return origin{}, seal.Key{}, err
	}
	box, key, err := openBox(cfg, name, data)
	if err != nil {
		return origin{}, seal.Key{}, err
	}
	frame, err := box.Next(nil, data[seal.HeaderSize:])
	if errors.Is(err, seal.ErrShort) && frame.Size > 0 {
		if data, err = readFile(cfg.FS, name, int64(seal.HeaderSize+frame.Size), nil); err != nil {
			return origin{}, seal.Key{}, err
		}
		frame, err = box.Next(nil, data[seal.HeaderSize:])
	}
	var content items
	if err == nil {
		content, err = parse(frame.Plain)
	}
	switch {
	case err != nil:
		return origin{}, seal.Key{}, damage(name, seal.HeaderSize, "the record is damaged: %w", err)
	case content.origin == nil:
		return origin{}, seal.Key{}, damage(name, seal.HeaderSize, "the record is not the beginning of a segment")
	case content.origin.segment != number:
		return origin{}, seal.Key{}, damage(name, seal.HeaderSize, "the file is segment %016x under another name", content.origin.segment)
	}
	return *content.origin, key, nil
}

// readFile reads up to limit bytes, or the whole file if limit is negative. It reuses
// buf if possible.
func readFile(fsys vfs.FS, name string, limit int64, buf []byte) ([]byte, error) {
	file, err := fsys.Open(name)
	if err != nil {
		return nil, fmt.Errorf("read the raft log: %w", err)
	}
	info, err := file.Stat()
	var data []byte
	if err == nil {
		size := info.Size()
		if limit >= 0 {
			size = min(size, limit)
		}
		data = slices.Grow(buf[:0], int(size))[:size]
		_, err = io.ReadFull(file, data)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("read raft log %s: %w", name, err)
	}
	return data, nil
}

func openBox(cfg Config, name string, data []byte) (*seal.Box, seal.Key, error) {
	box, key, err := cfg.Keys.Open(kind(), data[:min(len(data), seal.HeaderSize)])
	if err != nil {
		return nil, key, damage(name, 0, "%w", err)
	}
	return box, key, nil
}

// segment reads all of segment i.
func (s *scan) segment(cfg Config, i int, first, last bool) error {
	number, prev, prevEnd := s.segments[i].number, s.file, s.end
	s.file = segmentPath(cfg.Dir, number)
	data, err := readFile(cfg.FS, s.file, -1, s.buf)
	if err != nil {
		return err
	}
	s.buf = data
	box, _, err := openBox(cfg, s.file, data)
	if err != nil {
		return err
	}
	s.end, s.tail = seal.HeaderSize, nil
	at := seal.HeaderSize // end of the last frame, which may be within a batch
	for next := uint32(0); ; next++ {
		frame, err := box.Next(nil, data[at:])
		if err != nil {
			return s.handleBadFrame(box, data, at, frame.Size, err, last)
		}
		content, err := parse(frame.Plain)
		if err == nil && next == 0 {
			if err := s.checkChain(content.origin, first, prev, prevEnd); err != nil {
				return err
			}
			content.origin = nil
		}
		if err == nil {
			err = s.addFrame(frame, next, content)
		}
		if err != nil {
			return damage(s.file, int64(at), "%w", err)
		}
		at += frame.Size
		if !s.open {
			s.tail, s.end = data[s.end:at], int64(at)
		}
	}
}

// checkChain checks that a segment continues where the previous one ended.
func (s *scan) checkChain(o *origin, first bool, prev string, prevEnd int64) error {
	switch {
	case o == nil:
		return damage(s.file, seal.HeaderSize, "the record is not the beginning of a segment")
	case first:
		return nil
	case o.id != s.ID || o.owner != s.Owner:
		return damage(s.file, seal.HeaderSize, "%w: the segment belongs to raft member %x of node %s, but earlier segments belong to member %x of node %s", seal.ErrForeign, o.id, o.owner, s.ID, s.Owner)
	case o.prevEnd != uint64(prevEnd) || o.prevBatch != s.batch:
		return damage(prev, prevEnd, "records up to offset %d are missing (want batch %d, found %d)", o.prevEnd, o.prevBatch, s.batch)
	case o.before != s.last:
		return damage(s.file, seal.HeaderSize, "the segment follows entry %d of term %d, but the previous segment ends with entry %d of term %d",
			o.before.index, o.before.term, s.last.index, s.last.term)
	}
	s.State = o.state
	return nil
}

// addFrame buffers a frame's items and applies them at the end of the batch.
func (s *scan) addFrame(f seal.Frame, number uint32, content items) error {
	batch, end := f.Tag>>1, f.Tag&1 == 1
	switch {
	case f.Number != number:
		return fmt.Errorf("the record is number %d of its file, want %d", f.Number, number)
	case batch != s.batch+1:
		return fmt.Errorf("the record belongs to batch %d, want %d", batch, s.batch+1)
	case content.origin != nil:
		return fmt.Errorf("%w: an origin within the segment", errItem)
	}
	if content.state != nil {
		s.pending.state = content.state
	}
	s.pending.entries = append(s.pending.entries, content.entries...)
	s.open = !end
	if !end {
		return nil
	}
	if s.pending.state != nil {
		s.State = *s.pending.state
	}
	for _, e := range s.pending.entries {
		if err := s.entry(e); err != nil {
			return err
		}
	}
	s.pending = items{}
	s.batch = batch
	return nil
}

// entry appends an entry, or replaces the log from its index on.
func (s *scan) entry(e *raftpb.Entry) error {
	index := e.GetIndex()
	if index == 0 || index > s.last.index+1 {
		return fmt.Errorf("entry %d follows entry %d", index, s.last.index)
	}
	s.last = position{index, e.GetTerm()}
	if index > s.after {
		s.Entries = append(s.Entries[:index-s.after-1], e)
	} else {
		s.Entries = s.Entries[:0]
		if s.term = 0; index == s.after {
			s.term = e.GetTerm()
		}
	}
	return nil
}

// handleBadFrame classifies an unreadable frame at offset at as the end of the segment,
// a torn write or corruption. size is the frame's size, or 0 if unknown.
func (s *scan) handleBadFrame(box *seal.Box, data []byte, at, size int, cause error, last bool) error {
	if !last {
		if s.open {
			return damage(s.file, int64(at), "the record is damaged: %w", cause)
		}
		return nil // checkChain detects truncation
	}
	rest := data[at:]
	if !s.open && allZero(rest) {
		return nil
	}
	for later := 8; later < len(rest); later += 8 {
		if f, err := box.Next(nil, rest[later:]); err == nil && f.Tag>>1 > s.batch+1 {
			return damage(s.file, int64(at), "the record is damaged: %w; a valid record follows at offset %d", cause, at+later)
		}
	}
	if !torn(data, at, size) {
		return damage(s.file, int64(at), "the last record is damaged: %w; this is not a torn write", cause)
	}
	s.Cut = &Cut{File: s.file, Offset: s.end, Bytes: int64(len(data)) - s.end}
	return nil
}

// torn reports whether an interrupted write explains a bad frame: its end or whole
// sectors still hold the preallocated zeros. A complete frame never ends in zero.
func torn(data []byte, at, size int) bool {
	const sector = 512
	rest := data[at:]
	if size == 0 { // the frame header is bad too
		if len(rest) <= seal.FrameHeaderSize || allZero(rest[seal.FrameHeaderSize:]) {
			return true
		}
		size = seal.FrameHeaderSize
	}
	if len(rest) < size || rest[size-1] == 0 && size > seal.FrameHeaderSize {
		return true
	}
	for from := at; from < at+size; {
		to := min(from+sector-from%sector, at+size)
		if allZero(data[from:to]) {
			return true
		}
		from = to
	}
	return false
}

func allZero(b []byte) bool {
	for ; len(b) >= 8; b = b[8:] {
		if binary.LittleEndian.Uint64(b) != 0 {
			return false
		}
	}
	for _, x := range b {
		if x != 0 {
			return false
		}
	}
	return true
}
