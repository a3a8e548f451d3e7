package wal_test

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
	"skep/raft/wal"
)

// greedyDisk is a disk on which another program takes all space that is freed, until full is cleared.
type greedyDisk struct {
	*vfs.Mem
	full bool
}

func (d *greedyDisk) fill() {
	if d.full {
		d.SetCapacity(d.Used())
	}
}

func (d *greedyDisk) Create(name string) (vfs.File, error) {
	d.fill()
	return d.Mem.Create(name)
}

func TestOpenOnFullDiskUsesAndRefillsTheReserve(t *testing.T) {
	t.Parallel()
	disk := &greedyDisk{Mem: vfs.NewMem()}
	cfg := wal.Config{FS: disk, Dir: "log", ReserveDir: "reserve", Key: seal.Key{1}}
	if err := vfs.MakeDir(disk, cfg.Dir); err != nil {
		t.Fatal(err)
	}
	l, err := wal.Create(cfg, id, owner, wal.HardState{Term: 1}, []*raftpb.Entry{entry(1, 1, "first")})
	if err != nil {
		t.Fatal(err)
	}
	last := uint64(1)
	restart := func() error {
		_ = l.Close()
		next, found, err := wal.Open(cfg, 0)
		if err != nil {
			return err
		}
		if l = next; found.LastIndex != last || found.State.Term != last {
			t.Fatalf("recovered entry %d and term %d, want %d", found.LastIndex, found.State.Term, last)
		}
		last++
		flush(t, l, &wal.HardState{Term: last, Vote: id}, entry(last, last, "elected"))
		return nil
	}
	restartWhileFull := func(times int) {
		t.Helper()
		disk.full = true
		for i := range times {
			if err := restart(); err != nil {
				t.Fatalf("start %d: %v", i+1, err)
			}
		}
	}

	restartWhileFull(16)
	last++
	l.Append(&wal.HardState{Term: last}, []*raftpb.Entry{entry(last, last, strings.Repeat("x", 40<<10))})
	if _, err := l.Flush(); !errors.Is(err, wal.ErrFull) {
		t.Fatalf("a write beyond the segment gave %v, want ErrFull", err)
	}
	disk.full = false
	disk.SetCapacity(0)
	flush(t, l, nil)

	restartWhileFull(16)
	if err := restart(); !errors.Is(err, wal.ErrFull) {
		t.Fatalf("a start without a reserve gave %v, want ErrFull", err)
	}
	disk.full = false
	disk.SetCapacity(disk.Used() + 40<<10) // far less than an ordinary segment needs
	if err := restart(); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
