package ca

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"skep/model"
)

// Errors for locked key files. ErrWrongKEK does not match ErrLocked.
var (
	// ErrLocked is returned by operations that need Unlock to be called first.
	ErrLocked = model.Errorf(model.Precondition, "this manager is locked: unlock it with the swarm's unlock key (SWMKEY-1-…), which \"swarmctl cluster unlock-key\" prints on a manager that is not locked")
	// ErrWrongKEK is returned when the unlock key does not open the key file.
	ErrWrongKEK = errWrongKEK
)

var errWrongKEK = model.Errorf(model.Denied, "this manager is locked with another unlock key: if the key was rotated while this manager was down, use the previous key")

// LockState describes the encryption state of a key file.
type LockState struct {
	// Locked is true if the keys are encrypted with the unlock key.
	Locked bool
	// Version is the cluster object version that Locked came from.
	Version uint64
	// Rotate is true if the raft key was stored unencrypted or its rotation is unfinished. Call
	// BeginRotation and FinishRotation.
	Rotate bool
	// Renew is true if the node key was stored unencrypted and must be replaced.
	Renew bool
}

// RaftKeys are the encryption keys of the raft log. They print as "[secret]".
type RaftKeys struct {
	// Current is the key, nil when there is none yet.
	Current *[RaftKeySize]byte
	// Pending is the new key during a rotation, or nil. New files use it; existing files may
	// use either key.
	Pending *[RaftKeySize]byte
}

// Write returns the key to write with, nil when there is none yet.
func (k RaftKeys) Write() *[RaftKeySize]byte {
	if k.Pending != nil {
		return k.Pending
	}
	return k.Current
}

// Read returns the other keys that files may be sealed with.
func (k RaftKeys) Read() [][RaftKeySize]byte {
	if k.Pending == nil || k.Current == nil {
		return nil
	}
	return [][RaftKeySize]byte{*k.Current}
}

// String keeps keys out of messages.
func (RaftKeys) String() string { return "[secret]" }

// GoString keeps keys out of %#v.
func (RaftKeys) GoString() string { return "[secret]" }

// LogValue keeps keys out of logs.
func (RaftKeys) LogValue() slog.Value { return slog.StringValue("[secret]") }

// Unlock verifies kek and keeps it in memory. It returns ErrWrongKEK for a wrong key and
// may be retried. If the file is not locked, kek is ignored.
func (f *Files) Unlock(kek []byte) error {
	if len(kek) != kekSize {
		return model.Errorf(model.Invalid, "unlock key must be %d bytes, not %d", kekSize, len(kek))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	text, err := f.read(keyName)
	if err != nil {
		return err
	}
	file, err := parseKeyFile(text, kek)
	if err != nil {
		return f.damaged(keyName, err)
	}
	for _, header := range []string{raftKeyHeader, pendingHeader} {
		if _, err := file.dek(header); err != nil {
			return f.damaged(keyName, err)
		}
	}
	if file.kek != nil {
		f.keks = [][]byte{bytes.Clone(kek)}
	}
	return nil
}

// LockState returns the state of the key file, or ErrLocked before Unlock.
func (f *Files) LockState() (LockState, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return LockState{}, err
	}
	_, pending := file.headers[pendingHeader]
	_, rotate := file.headers[rotateHeader]
	_, exposed := file.headers[exposedHeader]
	return LockState{
		Locked: file.kek != nil, Version: file.version(), Rotate: pending || rotate, Renew: exposed,
	}, nil
}

// SetKEK atomically re-encrypts the key file with kek, or decrypts it if kek is nil.
// version is that of the cluster object. The call is ignored if version is not newer than
// the file's or kek is unchanged.
//
// Locking an unlocked file marks its keys for replacement; see LockState.
func (f *Files) SetKEK(version uint64, kek []byte) error {
	if kek != nil && len(kek) != kekSize {
		return model.Errorf(model.Invalid, "unlock key must be %d bytes, not %d", kekSize, len(kek))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return err
	}
	if version <= file.version() || bytes.Equal(kek, file.kek) && (kek == nil) == (file.kek == nil) {
		return nil
	}
	next, err := file.rewrap(version, kek)
	if err != nil {
		return f.damaged(keyName, err)
	}
	// If replaceKey fails late, the file may have either key.
	if kek != nil {
		f.keks = append(f.keks, next.kek)
	}
	if err := f.replaceKey(next); err != nil {
		return err
	}
	f.keks = nil
	if next.kek != nil {
		f.keks = [][]byte{next.kek}
	}
	return nil
}

// RaftKeys returns the keys of the raft log.
func (f *Files) RaftKeys() (RaftKeys, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return RaftKeys{}, err
	}
	return f.raftKeys(file)
}

func (f *Files) raftKeys(file keyFile) (keys RaftKeys, err error) {
	if keys.Current, err = file.dek(raftKeyHeader); err != nil {
		return RaftKeys{}, f.damaged(keyName, err)
	}
	if keys.Pending, err = file.dek(pendingHeader); err != nil {
		return RaftKeys{}, f.damaged(keyName, err)
	}
	return keys, nil
}

// BeginRotation durably stores a pending raft key, unless there already is one, and returns
// both keys. It must return before anything is written with the new key.
func (f *Files) BeginRotation() (RaftKeys, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return RaftKeys{}, err
	}
	keys, err := f.raftKeys(file)
	switch {
	case err != nil:
		return RaftKeys{}, err
	case keys.Current == nil:
		return RaftKeys{}, model.Errorf(model.Precondition, "the raft log has no key to rotate")
	case keys.Pending != nil:
		return keys, nil
	}
	keys.Pending = new([RaftKeySize]byte)
	if _, err := rand.Read(keys.Pending[:]); err != nil {
		return RaftKeys{}, fmt.Errorf("generate raft key: %w", err)
	}
	next, err := file.withDEK(pendingHeader, keys.Pending)
	if err != nil {
		return RaftKeys{}, err
	}
	if err := f.replaceKey(next.without(rotateHeader)); err != nil {
		return RaftKeys{}, err
	}
	return keys, nil
}

// FinishRotation durably replaces the current key with the pending key, if any. Call it
// once no file needs the old key.
func (f *Files) FinishRotation() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if err != nil {
		return err
	}
	keys, err := f.raftKeys(file)
	if err != nil || keys.Pending == nil {
		return err
	}
	next, err := file.withDEK(raftKeyHeader, keys.Pending)
	if err != nil {
		return err
	}
	return f.replaceKey(next.without(pendingHeader))
}

// ForgetRaftKeys durably removes the raft keys, the lock and its version. Call it on a
// demoted manager after deleting its raft directory.
func (f *Files) ForgetRaftKeys() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, err := f.readKey()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	headers := []string{raftKeyHeader, pendingHeader, rotateHeader, versionHeader, exposedHeader}
	if file.kek == nil && !slices.ContainsFunc(headers, func(name string) bool { _, ok := file.headers[name]; return ok }) {
		return nil
	}
	for _, name := range headers {
		file = file.without(name)
	}
	next, err := file.dek(nextHeader)
	if err != nil {
		return f.damaged(keyName, err)
	}
	file.kek = nil
	if file, err = file.withDEK(nextHeader, next); err != nil {
		return err
	}
	if err := f.replaceKey(file); err != nil {
		return err
	}
	f.keks = nil
	return nil
}

// replaceKey atomically and durably replaces the key file.
func (f *Files) replaceKey(file keyFile) error {
	text, err := file.encode()
	if err != nil {
		return err
	}
	if err := f.write(keyName, text); err != nil {
		return err
	}
	return f.rename(keyName)
}
