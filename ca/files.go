package ca

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"
	"time"

	"skep/internal/sys/vfs"
	"skep/model"
)

const (
	rootFile = "swarm-root-ca.crt"
	certFile = "swarm-node.crt"
	keyName  = "swarm-node.key"
	// newSuffix marks a temporary file that is about to be renamed into place.
	newSuffix = ".new"
	// maxFile is the maximum size of any of these files.
	maxFile = 1 << 20
)

// Files manages a node's certificates directory: the root, the node certificate and the key
// file, whose headers hold the raft keys. Updates are crash-safe. It is safe for concurrent
// use, but each directory must have only one Files.
type Files struct {
	fs  vfs.FS
	dir string

	mu sync.Mutex
	// keks are the candidate unlock keys. There are none without autolock, and several after a
	// key change with an unknown outcome.
	keks [][]byte
}

// NewFiles returns a Files for dir. It does no I/O.
func NewFiles(fs vfs.FS, dir string) *Files { return &Files{fs: fs, dir: dir} }

// Load reads the node's identity. The error matches fs.ErrNotExist if there is none, and
// ErrLocked if Unlock is needed. Expiry is not checked; see Certificate.Valid.
func (f *Files) Load(now time.Time) (*Root, *Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	chain, err := f.read(certFile)
	if err != nil {
		return nil, nil, err
	}
	bundle, err := f.read(rootFile)
	if err != nil {
		return nil, nil, f.incomplete(rootFile, err)
	}
	root, err := ParseRoot(bundle, now)
	if err != nil {
		return nil, nil, f.damaged(rootFile, err)
	}
	text, err := f.read(keyName)
	if err != nil {
		return nil, nil, f.incomplete(keyName, err)
	}
	key, err := parseKeyFile(text, f.keks...)
	if err != nil {
		return nil, nil, f.damaged(keyName, err)
	}
	cert, err := NewCertificate(root, chain, key.key)
	if err == nil {
		return root, cert, nil
	}
	if cert := f.recoverSave(root, chain, key); cert != nil {
		return root, cert, nil
	}
	return nil, nil, f.damaged(certFile, err)
}

// recoverSave completes a Save that crashed between its two renames.
func (f *Files) recoverSave(root *Root, chain []byte, key keyFile) *Certificate {
	if text, err := f.read(certFile + newSuffix); err == nil {
		if cert, err := NewCertificate(root, text, key.key); err == nil && f.rename(certFile) == nil {
			return cert
		}
	}
	text, err := f.read(keyName + newSuffix)
	if err != nil {
		return nil
	}
	if key, err = parseKeyFile(text, f.keks...); err != nil {
		return nil
	}
	if cert, err := NewCertificate(root, chain, key.key); err == nil && f.rename(keyName) == nil {
		return cert
	}
	return nil
}

// Save durably stores root and cert, preserving the key file's headers and encryption. The
// root is written first, so it must also verify the old certificate, or a crash would leave
// an identity that Load rejects. To switch to an unrelated root, first save a bundle of
// both.
func (f *Files) Save(root *Root, cert *Certificate) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := keyFile{key: cert.key}
	switch old, err := f.readKey(); {
	case err == nil:
		key.headers, key.kek = old.headers, old.kek
		// Locking discards the next key, so a matching one was never stored unencrypted.
		if next, err := old.next(); err == nil && next.private != nil && next.private.Equal(cert.key.private) {
			key = key.without(exposedHeader)
		}
		key = key.without(nextHeader)
	case !errors.Is(err, fs.ErrNotExist):
		return err // it may hold the only copy of the raft log's key
	}
	if err := f.completeFailedSave(); err != nil {
		return err
	}
	if err := f.saveRoot(root); err != nil {
		return err
	}
	text, err := key.encode()
	if err != nil {
		return err
	}
	if err := f.write(certFile, cert.pem); err != nil {
		return err
	}
	if err := f.write(keyName, text); err != nil {
		return err
	}
	// Both files must be durable before either rename, so that recoverSave can finish.
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("save the node's certificate: %w", err)
	}
	for _, name := range []string{keyName, certFile} {
		if err := f.rename(name); err != nil {
			return err
		}
	}
	return nil
}

// Create is like Save for a node that has no identity yet. Unless unlockKey is zero, the key file
// is locked from the start, so the key never reaches the disk unencrypted.
func (f *Files) Create(root *Root, cert *Certificate, unlockKey UnlockKey) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.fs.Stat(path.Join(f.dir, keyName)); err == nil {
		return model.Errorf(model.Precondition, "%s already contains a node key", f.dir)
	}
	if err := f.saveRoot(root); err != nil {
		return err
	}
	if !unlockKey.IsZero() {
		f.keks = [][]byte{unlockKey.Bytes()}
	}
	if err := f.replaceKey(keyFile{key: cert.key, kek: unlockKey.Bytes()}); err != nil {
		return err
	}
	if err := f.write(certFile, cert.pem); err != nil {
		return err
	}
	return f.rename(certFile)
}

// completeFailedSave finishes an earlier Save that returned an error between its two
// renames. Otherwise a retry would overwrite the only certificate that matches the key.
func (f *Files) completeFailedSave() error {
	key, err := f.readKey()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Make earlier renames durable before reusing the temporary names.
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("save the node's certificate: %w", err)
	}
	has := func(name string) bool {
		chain, err := f.read(name)
		return err == nil && key.key.matchesChain(chain)
	}
	if !has(certFile) && has(certFile+newSuffix) {
		return f.rename(certFile)
	}
	return nil
}

// NextKey returns the key for the node's next certificate. It is stored durably and reused
// until Save, so that the node can prove its identity if a certificate is issued but never
// saved. The node must already have an identity.
func (f *Files) NextKey() (Key, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return Key{}, err
	}
	if next, err := file.next(); err != nil || next.private != nil {
		return next, err
	}
	next, err := NewKey()
	if err != nil {
		return Key{}, err
	}
	raw, err := next.raw()
	if err != nil {
		return Key{}, err
	}
	if file, err = file.withDEK(nextHeader, raw); err != nil {
		return Key{}, err
	}
	return next, f.replaceKey(file)
}

// PendingKey returns the key stored by NextKey, if its certificate has not been saved yet.
func (f *Files) PendingKey() (Key, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return Key{}, false
	}
	key, err := file.next()
	return key, err == nil && key.private != nil
}

// SaveRoot durably replaces the trusted root.
func (f *Files) SaveRoot(root *Root) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.saveRoot(root)
}

// SetRaftKey stores the key of the raft log, durably. There must be an identity.
func (f *Files) SetRaftKey(key [RaftKeySize]byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return err
	}
	if file, err = file.withDEK(raftKeyHeader, &key); err != nil {
		return err
	}
	return f.replaceKey(file)
}

func (f *Files) saveRoot(root *Root) error {
	if err := vfs.MakeDir(f.fs, f.dir); err != nil {
		return fmt.Errorf("save the root certificate: %w", err)
	}
	if old, err := f.read(rootFile); err == nil && bytes.Equal(old, root.pem) {
		return nil
	}
	if err := f.write(rootFile, root.pem); err != nil {
		return err
	}
	return f.rename(rootFile)
}

func (f *Files) readKey() (keyFile, error) {
	text, err := f.read(keyName)
	if err != nil {
		return keyFile{}, err
	}
	key, err := parseKeyFile(text, f.keks...)
	if err != nil {
		return keyFile{}, f.damaged(keyName, err)
	}
	return key, nil
}

func (f *Files) read(name string) ([]byte, error) {
	file, err := f.fs.Open(path.Join(f.dir, name))
	if err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	if len(text) > maxFile {
		return nil, f.damaged(name, model.Errorf(model.Invalid, "it is larger than %d bytes", maxFile))
	}
	return text, nil
}

// write writes and syncs the temporary file for name.
func (f *Files) write(name string, text []byte) error {
	full := path.Join(f.dir, name+newSuffix)
	// A leftover file may have the wrong permissions.
	if err := f.fs.Remove(full); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write %s: %w", full, err)
	}
	file, err := f.fs.Create(full)
	if err != nil {
		return fmt.Errorf("write %s: %w", full, err)
	}
	_, err = file.Write(text)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		// Remove the partial file, since the disk may be full.
		return fmt.Errorf("write %s: %w", full, errors.Join(err, f.fs.Remove(full)))
	}
	return nil
}

func (f *Files) rename(name string) error {
	full := path.Join(f.dir, name)
	if err := f.fs.Rename(full+newSuffix, full); err != nil {
		return fmt.Errorf("replace %s: %w", full, err)
	}
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("replace %s: %w", full, err)
	}
	return nil
}

// damaged adds the file name and recovery advice to err. Precondition and Denied errors,
// such as a wrong clock or unlock key, do not indicate damage and get no advice.
func (f *Files) damaged(name string, err error) error {
	if kind := model.KindOf(err); kind == model.Precondition || kind == model.Denied {
		return fmt.Errorf("%s cannot be used: %w", path.Join(f.dir, name), err)
	}
	return fmt.Errorf("%s cannot be used: %w: restore it from a backup, or remove the state directory and join again", path.Join(f.dir, name), err)
}

// incomplete reports a missing file as damage, so that it is not mistaken for a new node.
func (f *Files) incomplete(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return f.damaged(name, model.Errorf(model.Invalid, "it is missing, but %s exists", certFile))
	}
	return err
}
