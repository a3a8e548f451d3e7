package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/internal/sys/vfs"
)

// Offline is a read-only handle on the state directory of a stopped node. swarmd cannot
// start on the directory until the handle is closed.
type Offline struct {
	dir  *stateDir
	lock *os.File
}

// OpenOffline opens a state directory read-only. It fails if the directory is in use or
// is not a state directory.
func OpenOffline(name string) (*Offline, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	o := &Offline{dir: &stateDir{fs: vfs.ReadOnly(vfs.OS()), path: name}}
	if err := o.dir.check(); err != nil {
		return nil, err
	}
	o.lock, err = os.Open(o.dir.join(lockName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is not the state directory of a node: %s; name one with --state-dir", name, stateDirHint)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the state directory: %w", err)
	}
	if err := unix.Flock(int(o.lock.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = fmt.Errorf("state directory %s is in use by swarmd: stop it first, or inspect a copy of the directory", name)
		}
		return nil, errors.Join(err, o.lock.Close())
	}
	return o, nil
}

// RaftDir returns the directory of the raft log and snapshots.
func (o *Offline) RaftDir() string { return o.dir.join(raftDir) }

// CertificatesDir returns the directory of the node's certificate and key.
func (o *Offline) CertificatesDir() string { return o.dir.join(certificatesDir) }

// Close unlocks the directory.
func (o *Offline) Close() error { return o.lock.Close() }
