package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
	"skep/raft/snap"
	"skep/raft/wal"
	"skep/store"
)

// Dir is the raft directory of a stopped manager.
type Dir struct {
	logs      wal.Config
	snapshots snap.Dir
}

// Open returns a Dir that decrypts with the given keys. It does no I/O.
func Open(fsys vfs.FS, dir string, current [32]byte, others ...[32]byte) *Dir {
	old := make([]seal.Key, len(others))
	for i, key := range others {
		old[i] = key
	}
	fsys = vfs.ReadOnly(fsys)
	keys := seal.NewRing(current, old...)
	return &Dir{
		logs:      wal.Config{FS: fsys, Dir: path.Join(dir, "log"), Keys: keys},
		snapshots: snap.Dir{FS: fsys, Path: path.Join(dir, "snapshots"), Keys: keys},
	}
}

// Log reads the whole log and applies the same checks as startup: the log must reach
// back to the newest intact snapshot, and may end before it only if that snapshot was
// received. On corruption, Log returns the preceding entries along with the error.
func (d *Dir) Log() (*wal.Inspection, error) {
	newest, err := d.newest()
	if err != nil {
		return &wal.Inspection{}, err
	}
	logs := d.logs
	if newest.Received {
		logs.Restart = &newest.Term
	}
	found, err := wal.Inspect(logs, newest.Index)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, wal.ErrNone) {
		return found, fmt.Errorf("there is no raft log in %s: is this the state directory of a manager?", d.logs.Dir)
	}
	return found, err
}

// newest returns the metadata of the newest intact snapshot, or the zero Meta.
func (d *Dir) newest() (snap.Meta, error) {
	indexes, err := d.Snapshots()
	if err != nil {
		return snap.Meta{}, err
	}
	for _, index := range indexes {
		meta, err := d.snapshots.Verify(index)
		var damage *seal.DamageError
		switch {
		case err == nil:
			return meta, nil
		case !errors.As(err, &damage), errors.Is(err, seal.ErrKey), errors.Is(err, seal.ErrNewer):
			return snap.Meta{}, err
		}
	}
	return snap.Meta{}, nil
}

// Snapshots returns the indexes of all snapshots, the newest first.
func (d *Dir) Snapshots() ([]uint64, error) {
	indexes, err := d.snapshots.List()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return indexes, err
}

// SnapshotFile returns the name of the file of a snapshot.
func (d *Dir) SnapshotFile(index uint64) string { return d.snapshots.File(index) }

// Snapshot loads and verifies the snapshot at index. The state is not redacted.
func (d *Dir) Snapshot(index uint64) (snap.Meta, *store.Snapshot, error) {
	r, err := d.snapshots.Open(index)
	if err != nil {
		return snap.Meta{}, nil, err
	}
	state := store.New(store.Config{})
	err = state.Restore(r)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	var damage *seal.DamageError
	if err != nil && !errors.As(err, &damage) {
		err = fmt.Errorf("%s: %w", d.snapshots.File(index), err)
	}
	if err = errors.Join(err, r.Close()); err != nil {
		return r.Meta, nil, err
	}
	return r.Meta, state.Read(), nil
}
