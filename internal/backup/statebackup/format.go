package statebackup

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"filippo.io/age"

	"skep/internal/access/featuregate"
	"skep/internal/sys/version"
	"skep/store"
)

const (
	// baseFormat is the format of a backup that every release restores. Once all managers have been upgraded, the format
	// is their release, so that earlier ones refuse the backup.
	baseFormat = 1
	formatLine = "skep-backup %d\n"
	ageMagic   = "age-encryption.org/"
)

var (
	errNotBackup = errors.New("the file is not a backup: give a file written by 'swarmctl cluster backup'")
	errDamaged   = errors.New("the backup is damaged or incomplete: use another copy")
	errWrongKey  = errors.New("wrong backup key, or the start of the file is damaged: use the key that this backup was taken with")
)

// header describes the manager that took a backup.
type header struct {
	Created time.Time `json:"created"`
	Addr    string    `json:"addr"`
	// RaftIDs lists the current and former raft members.
	RaftIDs []uint64 `json:"raft_ids"`
	// The manager's identity, in PEM.
	Root        string `json:"root"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// encode streams a backup to w.
func encode(w io.Writer, to age.Recipient, h header, state *store.Snapshot) error {
	plain, err := age.Encrypt(w, to)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(plain, formatLine, max(baseFormat, featuregate.RecordedRelease(state))); err != nil {
		return err
	}
	if err := json.NewEncoder(plain).Encode(h); err != nil {
		return err
	}
	if _, err := state.WriteTo(plain); err != nil {
		return err
	}
	return plain.Close()
}

// decode reads r to its end and loads the state into the given store.
func decode(r io.Reader, key age.Identity, into *store.Store) (header, error) {
	file := bufio.NewReader(r)
	magic, err := file.Peek(len(ageMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return header{}, err
	}
	if string(magic) != ageMagic {
		return header{}, errNotBackup
	}
	plain, err := age.Decrypt(file, key)
	if err != nil {
		return header{}, decryptError(err)
	}
	h, err := decodePlaintext(bufio.NewReader(plain), into)
	// A decryption error is sticky, and explains a failure better than the parse error it caused.
	if _, cause := io.Copy(io.Discard, plain); cause != nil {
		return header{}, decryptError(cause)
	}
	return h, err
}

func decodePlaintext(r *bufio.Reader, into *store.Store) (h header, err error) {
	var found version.Release
	line, err := r.ReadSlice('\n')
	if err == nil {
		_, err = fmt.Fscanf(bytes.NewReader(line), formatLine, &found)
	}
	if err != nil || found == 0 {
		return h, errNotBackup
	}
	if found > version.Current {
		return h, fmt.Errorf("the backup has format %d, and this swarmd reads up to %d: use the release that wrote it, or a newer one", found, version.Current)
	}
	if line, err = r.ReadBytes('\n'); err != nil || json.Unmarshal(line, &h) != nil {
		return h, errDamaged
	}
	return h, into.Restore(r)
}

// decryptError converts an error from age into one for the operator.
func decryptError(err error) error {
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return errWrongKey
	}
	if readErr, ok := errors.AsType[*fs.PathError](err); ok {
		return readErr
	}
	return errDamaged
}
