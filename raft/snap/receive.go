package snap

import (
	"bufio"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
)

// ErrFull is wrapped by Adopt when there is no space to rename the file.
var ErrFull = errors.New("the disk is full")

// recvSuffix marks a received snapshot that has not been adopted.
const recvSuffix = ".recv"

// Incoming is a snapshot being received. Until Adopt, List and Tidy ignore its file and
// RemoveUnadopted removes it. It is not safe for concurrent use.
type Incoming struct {
	dir   Dir
	index uint64
	name  string
	file  vfs.File
	key   seal.Key
	w     *writer
	buf   *bufio.Writer
}

// Receive creates an incoming snapshot. number must be unique within the process. The
// file is removed if Write or Finish fails.
func (d Dir) Receive(meta Meta, number uint64) (*Incoming, error) {
	s := &Incoming{dir: d, index: meta.Index, key: d.keys().Current()}
	s.name = path.Join(d.Path, fmt.Sprintf("%016x-%x%s", meta.Index, number, recvSuffix))
	header, box, err := seal.New(kind(), s.key)
	if err != nil {
		return nil, err
	}
	content, err := meta.marshal()
	if err != nil {
		return nil, err
	}
	if s.file, err = d.FS.Create(s.name); err != nil {
		return nil, s.wrap(err)
	}
	s.w = &writer{file: s.file, box: box}
	s.buf = bufio.NewWriterSize(&chunks{w: s.w}, chunkBytes)
	if err := s.w.write(header); err != nil {
		return nil, s.fail(err)
	}
	if err := s.w.frame(content, 0); err != nil {
		return nil, s.fail(err)
	}
	return s, nil
}

// Key returns the file's encryption key.
func (s *Incoming) Key() seal.Key { return s.key }

// Write appends state data.
func (s *Incoming) Write(p []byte) (int, error) {
	n, err := s.buf.Write(p)
	if err != nil {
		return n, s.fail(err)
	}
	return n, nil
}

// Finish writes the final frame and syncs the file.
func (s *Incoming) Finish() error {
	err := s.buf.Flush()
	if err == nil {
		err = s.w.frame(nil, 1)
	}
	if err == nil {
		err = s.file.Sync()
	}
	if err != nil {
		return s.fail(err)
	}
	err = s.file.Close()
	s.file = nil
	if err != nil {
		return s.fail(err)
	}
	return nil
}

// Adopt durably renames a finished file to its snapshot name. It may be retried after
// ErrFull. After any other error, the file may have either name.
func (s *Incoming) Adopt() error {
	err := s.dir.FS.Rename(s.name, s.dir.File(s.index))
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, s.wrap(err))
	}
	if err != nil {
		return s.wrap(err)
	}
	if err := s.dir.FS.SyncDir(s.dir.Path); err != nil {
		return s.wrap(err)
	}
	return nil
}

// Discard removes the file.
func (s *Incoming) Discard() error {
	var err error
	if s.file != nil {
		err = s.file.Close()
		s.file = nil
	}
	return errors.Join(err, s.dir.FS.Remove(s.name))
}

func (s *Incoming) fail(err error) error { return errors.Join(s.wrap(err), s.Discard()) }

func (s *Incoming) wrap(err error) error {
	return fmt.Errorf("write received raft snapshot %s: %w", s.name, err)
}

// RemoveUnadopted removes received files that were never adopted. Call it only at startup.
func (d Dir) RemoveUnadopted() error {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return fmt.Errorf("list raft snapshots: %w", err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, recvSuffix) {
			continue
		}
		if err := d.FS.Remove(path.Join(d.Path, name)); err != nil {
			return fmt.Errorf("remove a partially received raft snapshot: %w", err)
		}
	}
	return nil
}
