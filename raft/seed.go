package raft

import (
	"errors"
	"fmt"
	"io"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/internal/sys/vfs"
	"skep/raft/seal"
	"skep/raft/snap"
	"skep/raft/wal"
)

// Seed creates the files of a new one-member group whose log starts with state at the given
// positive index, and returns the member's ID. The IDs in removed are treated as former members.
//
// Seed uses FS, Dir, Key, NodeID and Addr from cfg. After an error, Dir may be incomplete.
func Seed(cfg Config, state io.WriterTo, index uint64, removed []uint64) (uint64, error) {
	switch exists, err := Exists(cfg.FS, cfg.Dir); {
	case err != nil:
		return 0, err
	case exists:
		return 0, fmt.Errorf("%s already contains a raft log", cfg.Dir)
	}
	logs := wal.Config{FS: cfg.FS, Dir: path.Join(cfg.Dir, "log"), Keys: seal.NewRing(cfg.Key)}
	snapshots := snap.Dir{FS: cfg.FS, Path: path.Join(cfg.Dir, "snapshots"), Keys: logs.Keys}
	for _, dir := range []string{logs.Dir, snapshots.Path} {
		if err := vfs.MakeDir(cfg.FS, dir); err != nil {
			return 0, fmt.Errorf("create the raft directory: %w", err)
		}
	}
	id, err := randomID()
	if err != nil {
		return 0, err
	}
	meta := snap.Meta{
		Index: index, Term: 1, ID: id, Owner: cfg.NodeID, Received: true,
		Conf:    &raftpb.ConfState{Voters: []uint64{id}},
		Members: []*api.RaftMember{{RaftId: id, NodeId: cfg.NodeID, Addr: cfg.Addr}},
		Removed: removed,
	}
	if _, err := snapshots.Write(meta, func(w io.Writer) error {
		_, err := state.WriteTo(w)
		return err
	}); err != nil {
		return 0, err
	}
	log, err := wal.Create(logs, id, cfg.NodeID, wal.HardState{}, nil)
	if err != nil {
		return 0, err
	}
	if err = log.Restart(meta.Index, meta.Term, nil); err == nil {
		err = log.Release(meta.Index)
	}
	return id, errors.Join(err, log.Close())
}
