package pairingnode

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// An engine changes its addresses only by leaving the swarm and joining it again. Leaving deletes its certificates,
// and with them the node ID that constraints, claims and labels refer to. An engine that finds certificates when
// it joins uses them, so swarmd saves them before and puts them back.

// The files among an engine's certificates.
const (
	rootFile        = "swarm-root-ca.crt"
	certificateFile = "swarm-node.crt"
	keyFile         = "swarm-node.key"
)

// certificates are those of one node, in the data directory of an engine.
type certificates struct{ dataDir, nodeID string }

func (c certificates) used() string { return filepath.Join(c.dataDir, "swarm", "certificates") }

func (c certificates) allSaved() string { return filepath.Join(c.dataDir, "skep-certificates") }

func (c certificates) saved() string { return filepath.Join(c.allSaved(), c.nodeID) }

// save keeps the certificates beyond a leave. It adds to what it saved before, because the engine may be deleting them.
func (c certificates) save() error { return linkFiles(c.used(), c.saved()) }

// restore gives the saved certificates to an engine that is in no swarm. It returns false if there are none.
func (c certificates) restore() (bool, error) {
	if c.nodeID == "" {
		return false, nil
	}
	err := linkFiles(c.saved(), c.used())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// forget deletes the saved certificates of any node.
func (c certificates) forget() error {
	if _, err := os.Lstat(c.allSaved()); err != nil {
		return nil //nolint:nilerr // a swarmd that cannot see the directory has saved nothing there
	}
	return os.RemoveAll(c.allSaved())
}

// linkFiles makes each file of the directory from appear in the directory to as well. The engine replaces a
// certificate by a rename, so a link keeps a whole one, with its permissions.
func linkFiles(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, entry := range entries {
		source, target := filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())
		if sameFile(source, target) {
			continue
		}
		_ = os.Remove(target + ".new") // left by a crash
		if err := os.Link(source, target+".new"); err != nil {
			return err
		}
		if err := os.Rename(target+".new", target); err != nil {
			return err
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
