package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
)

// Config configures a log. FS, Dir, and either Key or Keys are required.
type Config struct {
	FS  vfs.FS
	Dir string
	// Key is the data encryption key. Keys overrides it; new segments then use the ring's
	// current key.
	Key  seal.Key
	Keys *seal.Ring
	// SegmentBytes is the size at which a new segment starts. Default: 16 MiB.
	SegmentBytes int64
	// AheadBytes is the preallocation step, rounded up to whole blocks. Default: the
	// smaller of 1 MiB and SegmentBytes.
	AheadBytes int64
	// Restart is the term of the snapshot whose index is passed to Open, if that snapshot
	// was received from another member. If the log does not contain that entry, Open
	// completes the interrupted [Log.Restart].
	Restart *uint64
	// ReserveDir, if set, holds up to 512 KiB of files that let Open succeed on a full disk. It
	// must be on the file system of Dir.
	ReserveDir string
}

func (c Config) withDefaults() Config {
	if c.Keys == nil {
		c.Keys = seal.NewRing(c.Key)
	}
	if c.SegmentBytes == 0 {
		c.SegmentBytes = 16 << 20
	}
	if c.AheadBytes == 0 {
		c.AheadBytes = min(1<<20, c.SegmentBytes)
	}
	return c
}

// Log is an open log. One goroutine appends, flushes and closes; Release and Size may
// be called from others.
type Log struct {
	cfg Config
	// id and owner are the member's raft ID and node ID.
	id    uint64
	owner string

	out     *writer
	batch   uint64    // number of the last batch
	last    position  // of the last entry written
	written HardState // the hard state on disk
	err     error     // the first write or sync failure

	reserveFilled bool

	// Appended since the last Flush.
	state   HardState
	entries []*raftpb.Entry
	buf     []byte

	mu       sync.Mutex
	segments []segment
	end      uint64 // the last entry's index
}

// position identifies a log entry.
type position struct{ index, term uint64 }

// segment is one file of the log.
type segment struct {
	number uint64
	// before is the last entry at the time the segment was created, if known.
	before position
	size   int64
	// key is the segment's encryption key, or zero if the segment was not read.
	key seal.Key
}

// Create atomically creates a log with the given state and entries for raft member id
// on node owner. cfg.Dir must exist and must not contain a log.
func Create(cfg Config, id uint64, owner string, state HardState, entries []*raftpb.Entry) (*Log, error) {
	l := &Log{cfg: cfg.withDefaults(), id: id, owner: owner, state: state, written: state}
	if err := l.startSegment(1, 0, entries); err != nil {
		return nil, fmt.Errorf("create the raft log in %s: %w", cfg.Dir, err)
	}
	l.fillReserve()
	return l, nil
}

// Append buffers an optional hard state and entries until Flush. The entries replace
// any at or after the first one's index. Append reports whether a Flush is required; a
// new commit index alone does not require one.
func (l *Log) Append(state *HardState, entries []*raftpb.Entry) (dirty bool) {
	if state != nil {
		l.state = *state
	}
	l.entries = append(l.entries, entries...)
	return len(l.entries) > 0 || l.state.Term != l.written.Term || l.state.Vote != l.written.Vote
}

// Flush writes the buffered data as one batch, syncs, and returns the bytes written.
// Any error other than ErrFull is permanent.
func (l *Log) Flush() (int, error) {
	if l.err != nil {
		return 0, l.err
	}
	n, err := l.flush()
	l.fail(err)
	return n, err
}

// fail makes err permanent unless it is ErrFull.
func (l *Log) fail(err error) {
	if !errors.Is(err, ErrFull) {
		l.err = err
	}
}

func (l *Log) flush() (int, error) {
	if l.out.offset >= l.cfg.SegmentBytes {
		if err := l.startSegment(l.out.segment+1, l.out.offset, nil); err != nil {
			return 0, fmt.Errorf("create the raft log segment after %s: %w", l.out.name, err)
		}
	}
	var content []byte
	if l.state != l.written {
		content = appendHardState(nil, l.state)
	}
	zeroed := l.out.zeroed
	if err := l.out.preallocate(batchSize(content, l.entries)); err != nil {
		return 0, fmt.Errorf("preallocate raft log %s: %w", l.out.name, err)
	}
	if l.out.zeroed > zeroed { // the disk has space
		l.fillReserve()
	}
	l.buf = l.out.frames(l.buf[:0], l.batch+1, content, l.entries)
	if err := l.out.write(l.buf); err != nil {
		return 0, fmt.Errorf("write raft log %s at offset %d: %w", l.out.name, l.out.offset, err)
	}
	n := len(l.buf)
	l.flushed(l.entries)
	l.written, l.entries = l.state, nil
	return n, nil
}

// flushed records that a batch is durable.
func (l *Log) flushed(entries []*raftpb.Entry) {
	l.batch++
	if n := len(entries); n > 0 {
		l.last = position{entries[n-1].GetIndex(), entries[n-1].GetTerm()}
	}
	if cap(l.buf) > 4*frameBytes {
		l.buf = nil // do not retain an oversized buffer
	}
	l.mu.Lock()
	l.segments[len(l.segments)-1].size = l.out.offset
	l.end = l.last.index
	l.mu.Unlock()
}

// startSegment switches to a new segment whose first batch is an origin and entries.
// The origin uses the flushed hard state, not the buffered one. Otherwise a crash could
// leave a commit index beyond the last entry.
func (l *Log) startSegment(number uint64, prevEnd int64, entries []*raftpb.Entry) error {
	return l.startSegmentIn(l.cfg, l.cfg.FS.Create, number, prevEnd, entries)
}

// startSegmentIn is startSegment with the file that create returns.
func (l *Log) startSegmentIn(cfg Config, create createFunc, number uint64, prevEnd int64, entries []*raftpb.Entry) error {
	content := appendOrigin(nil, origin{
		segment: number, prevEnd: uint64(prevEnd), prevBatch: l.batch,
		before: l.last, state: l.written, id: l.id, owner: l.owner,
	})
	out, err := newWriter(cfg, create, number, l.batch+1, content, entries)
	if err != nil {
		return err
	}
	old := l.out
	l.out = out
	l.mu.Lock()
	l.segments = append(l.segments, segment{number: number, before: l.last, size: out.offset, key: out.key})
	l.mu.Unlock()
	l.flushed(entries)
	if old != nil {
		return old.file.Close()
	}
	return nil
}

// Rekey starts a new segment if the current one uses an old key. Only the appending
// goroutine may call it. Errors are handled as in Flush.
func (l *Log) Rekey() error {
	if l.err != nil {
		return l.err
	}
	if l.out.key == l.cfg.Keys.Current() {
		return nil
	}
	if err := l.startSegment(l.out.segment+1, l.out.offset, nil); err != nil {
		err = fmt.Errorf("create a raft log segment with the new key after %s: %w", l.out.name, err)
		l.fail(err)
		return err
	}
	return nil
}

// OldKeys reports whether any segment uses an old key, and the last index in such a
// segment. Release can remove them once a snapshot covers that index.
func (l *Log) OldKeys() (last uint64, any bool) {
	current := l.cfg.Keys.Current()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range l.segments {
		if s.key == current {
			continue
		}
		any = true
		if last = l.end; i+1 < len(l.segments) {
			last = l.segments[i+1].before.index
		}
	}
	return last, any
}

// Release removes segments with no entries after index. The next call retries failed
// removals.
func (l *Log) Release(index uint64) error {
	l.mu.Lock()
	keep := 0
	for i, s := range l.segments {
		if s.before.index <= index {
			keep = i
		}
	}
	old := l.segments[:keep:keep]
	l.mu.Unlock()
	if len(old) == 0 {
		return nil
	}
	removed := 0
	for _, s := range old { // oldest first, so a failure leaves no gap
		if err := l.cfg.FS.Remove(segmentPath(l.cfg.Dir, s.number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(fmt.Errorf("remove an old segment of the raft log: %w", err), l.dropped(removed))
		}
		removed++
	}
	return l.dropped(removed)
}

// dropped records that the first n segments were removed.
func (l *Log) dropped(n int) error {
	if n == 0 {
		return nil
	}
	l.mu.Lock()
	l.segments = l.segments[n:]
	l.mu.Unlock()
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return fmt.Errorf("remove old segments of the raft log: %w", err)
	}
	return nil
}

// Size returns how many bytes and segments the log has.
func (l *Log) Size() (bytes int64, segments int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments {
		bytes += s.size
	}
	return bytes, len(l.segments)
}

// Close closes the log and discards unflushed data.
func (l *Log) Close() error {
	if err := l.out.file.Close(); err != nil {
		return fmt.Errorf("close raft log %s: %w", l.out.name, err)
	}
	return nil
}
