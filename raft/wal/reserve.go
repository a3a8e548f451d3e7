package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"skep/internal/sys/vfs"
)

const (
	// spareBytes is the size of the segment with which Open starts on a full disk. It has room for an
	// election and for the first writes of a leader.
	spareBytes = 32 << 10
	// spares is the number of files in the reserve. Each allows one start without any free space.
	spares = 16
)

// spareSize returns the size of a file of the reserve, which need not exceed that of an ordinary new segment.
func (l *Log) spareSize() int64 {
	return min(int64(vfs.WholeBlocks(int(l.cfg.AheadBytes))), spareBytes)
}

// startOnFullDisk starts a small segment in the space that is left, or else in a file of the reserve.
// That file is renamed and overwritten rather than deleted, so no other program can take its blocks.
func (l *Log) startOnFullDisk(number uint64, prevEnd int64) error {
	cfg := l.cfg
	cfg.AheadBytes = l.spareSize()
	err := l.startSegmentIn(cfg, cfg.FS.Create, number, prevEnd, nil)
	if errors.Is(err, ErrFull) {
		if names, _ := cfg.FS.List(cfg.ReserveDir); len(names) > 0 {
			take := func(name string) (vfs.File, error) { return l.takeSpare(names[0], name) }
			err = l.startSegmentIn(cfg, take, number, prevEnd, nil)
		}
	}
	if err == nil {
		l.out.zeros = vfs.Blocks(int(l.cfg.AheadBytes))
	}
	return err
}

func (l *Log) takeSpare(spare, name string) (vfs.File, error) {
	if err := l.cfg.FS.Rename(path.Join(l.cfg.ReserveDir, spare), name); err != nil {
		return nil, err
	}
	// The old name must not come back after a crash, or a later start would overwrite the segment.
	if err := l.cfg.FS.SyncDir(l.cfg.ReserveDir); err != nil {
		return nil, err
	}
	return l.cfg.FS.OpenReadWrite(name)
}

// fillReserve creates the missing files of the reserve, as far as there is space. The log works without
// them, so a failure only means that the next preallocation tries again.
func (l *Log) fillReserve() {
	if l.cfg.ReserveDir == "" || l.reserveFilled {
		return
	}
	names, err := l.cfg.FS.List(l.cfg.ReserveDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = vfs.MakeDir(l.cfg.FS, l.cfg.ReserveDir)
	}
	for i := 0; i < spares && err == nil; i++ {
		if name := fmt.Sprintf("%02d", i); !slices.Contains(names, name) || !l.isWholeSpare(name) {
			err = l.createSpare(name)
		}
	}
	l.reserveFilled = err == nil
}

// isWholeSpare is false for a file that a crash has cut short. The reserve is not synced, to save time.
func (l *Log) isWholeSpare(name string) bool {
	info, err := l.cfg.FS.Stat(path.Join(l.cfg.ReserveDir, name))
	return err == nil && info.Size() == l.spareSize()
}

func (l *Log) createSpare(name string) error {
	name = path.Join(l.cfg.ReserveDir, name)
	file, err := l.cfg.FS.Create(name)
	if err != nil {
		return err
	}
	_, err = file.Write(make([]byte, l.spareSize()))
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, l.cfg.FS.Remove(name))
	}
	return nil
}
