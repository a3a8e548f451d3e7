package shippednode

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"skep/internal/state"
	"skep/internal/sys/vfs"
)

// EngineCertsDir is where dockerd looks for the certificates of registries. It reads them for every pull.
const EngineCertsDir = "/etc/docker/certs.d"

// fileIn returns the certificate's path below certsDir. dockerd trusts every *.crt in a registry's directory. The
// node's ID keeps apart the files of several swarmds, and those of the operator.
func (c *Certificate) fileIn(certsDir string) string {
	return filepath.Join(certsDir, state.ImageHost, "skep-"+c.pair.Leaf.Subject.CommonName+".crt")
}

// Install puts the certificate, without its key, below certsDir. It writes nothing if the file is intact.
func (c *Certificate) Install(certsDir string) error {
	file := c.fileIn(certsDir)
	public := encodeLeaf(c.pair.Leaf.Raw)
	if installed, err := os.ReadFile(file); err == nil && bytes.Equal(installed, public) {
		return nil
	}
	// With the containerd image store, a damaged file fails even the pulls that need no certificate. So it must not
	// stay if the disk is too full for the new one.
	_ = os.Remove(file)
	// The docker CLI of other users also reads these directories.
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := vfs.ReplaceFile(vfs.OS(), file, public); err != nil {
		return err
	}
	return os.Chmod(file, 0o644)
}

// Uninstall removes what Install has put below certsDir.
func (c *Certificate) Uninstall(certsDir string) error {
	file := c.fileIn(certsDir)
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = os.Remove(filepath.Dir(file)) // it stays if it has other files
	return nil
}
