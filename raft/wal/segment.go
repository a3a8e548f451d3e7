package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
)

func kind() seal.Kind { return seal.Kind{Name: "raft log", Magic: "SKEPRLOG", Format: 1} }

const (
	suffix    = ".log"
	tmpSuffix = ".tmp"
	// frameBytes is the content size at which a batch continues in a new frame.
	frameBytes = 1 << 20
	// writeBytes is the maximum size of one write.
	writeBytes = 1 << 20
)

func segmentPath(dir string, number uint64) string {
	return path.Join(dir, fmt.Sprintf("%016x%s", number, suffix))
}

// segmentNumber parses a segment's file name.
func segmentNumber(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 16, 64)
	return n, err == nil && n > 0
}

// writer writes one segment.
type writer struct {
	file    vfs.File
	name    string
	segment uint64
	box     *seal.Box
	key     seal.Key
	number  uint32 // of the next frame
	offset  int64  // end of the last batch
	zeroed  int64  // end of the preallocated space
	zeros   []byte // one preallocation step
	blocks  []byte // aligned write buffer; starts with the last partial block
	content []byte // reused frame buffer
}

// createFunc returns an open file with the given name, whose content does not matter.
type createFunc func(name string) (vfs.File, error)

// newWriter creates a segment with its first batch. The file gets its final name only
// after that batch is durable.
func newWriter(
	cfg Config, create createFunc, number, batch uint64, content []byte, entries []*raftpb.Entry,
) (*writer, error) {
	name := segmentPath(cfg.Dir, number)
	key := cfg.Keys.Current()
	header, box, err := seal.New(kind(), key)
	if err != nil {
		return nil, err
	}
	file, err := create(name + tmpSuffix)
	if err != nil {
		return nil, wrapFull(err, cfg.AheadBytes)
	}
	file.Direct() // every batch is synced, so the page cache only adds a copy
	w := &writer{
		file: file, name: name, segment: number, box: box, key: key,
		zeros: vfs.Blocks(int(cfg.AheadBytes)),
	}
	if err := w.preallocate(int64(len(header)) + batchSize(content, entries)); err != nil {
		// Free the space of the partial file.
		return nil, errors.Join(err, file.Close(), cfg.FS.Remove(name+tmpSuffix))
	}
	err = w.write(w.frames(header, batch, content, entries))
	if err == nil {
		err = cfg.FS.Rename(name+tmpSuffix, name)
	}
	if err != nil {
		// Retrying is safe: the next file gets a new derived key.
		return nil, errors.Join(wrapFull(err, cfg.AheadBytes), file.Close(), cfg.FS.Remove(name+tmpSuffix))
	}
	if err := cfg.FS.SyncDir(cfg.Dir); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return w, nil
}

// frames appends to dst the frames of a batch that holds prefix and entries.
func (w *writer) frames(dst []byte, batch uint64, prefix []byte, entries []*raftpb.Entry) []byte {
	w.content = append(w.content[:0], prefix...)
	for _, e := range entries {
		if len(w.content) > 0 && len(w.content)+len(e.GetData()) > frameBytes {
			dst = w.frame(dst, batch<<1)
			w.content = w.content[:0]
		}
		w.content = appendEntry(w.content, e)
	}
	dst = w.frame(dst, batch<<1|1)
	if cap(w.content) > 4*frameBytes {
		w.content = nil // do not retain an oversized buffer
	}
	return dst
}

func (w *writer) frame(dst []byte, tag uint64) []byte {
	dst = w.box.Seal(dst, w.number, tag, w.content)
	w.number++
	return dst
}

// batchSize returns an upper bound on a batch's size on disk.
func batchSize(content []byte, entries []*raftpb.Entry) int64 {
	const fields = 1 + 4*binary.MaxVarintLen64 // per-entry overhead
	size := int64(seal.FrameSize(len(content)))
	for _, e := range entries {
		size += int64(seal.FrameSize(fields + len(e.GetData()))) // worst case: one frame per entry
	}
	return size
}

// preallocate zero-fills space for the next size bytes. A full disk is detected here,
// before encryption, so a retry never reuses a nonce.
func (w *writer) preallocate(size int64) error {
	for end := w.offset + size; w.zeroed < end; w.zeroed += int64(len(w.zeros)) {
		if _, err := w.file.WriteAt(w.zeros, w.zeroed); err != nil {
			chunk := int64(len(w.zeros))
			return wrapFull(err, (end-w.zeroed+chunk-1)/chunk*chunk)
		}
	}
	return nil
}

// write appends b and syncs. It writes whole blocks, repeating the end of the previous
// batch and padding with zeros.
func (w *writer) write(b []byte) error {
	at := w.offset
	if size := min(vfs.BlockBytes+len(b), writeBytes); size > len(w.blocks) {
		larger := vfs.Blocks(min(2*size, writeBytes))
		copy(larger, w.blocks)
		w.blocks = larger
	}
	for len(b) > 0 {
		from := int(at % vfs.BlockBytes)
		n := copy(w.blocks[from:], b)
		end := vfs.WholeBlocks(from + n)
		clear(w.blocks[from+n : end])
		if _, err := w.file.WriteAt(w.blocks[:end], at-int64(from)); err != nil {
			return err
		}
		at, b = at+int64(n), b[n:]
		// Keep the last partial block for the next write.
		copy(w.blocks, w.blocks[(from+n)&^(vfs.BlockBytes-1):end])
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	w.offset = at
	return nil
}
