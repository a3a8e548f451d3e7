package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"golang.org/x/crypto/nacl/secretbox"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// The PEM headers of a key file.
const (
	// raftKeyHeader holds the key that the raft log is encrypted with, a
	// MaybeEncryptedRecord in base64.
	raftKeyHeader = "raft-dek"
	// pendingHeader holds the new raft key during a rotation, in the same format.
	pendingHeader = "raft-dek-pending"
	// rotateHeader is set when the raft key needs rotation.
	rotateHeader = "raft-dek-needs-rotation"
	// versionHeader is the cluster object version that the autolock state came from.
	versionHeader = "kek-version"
	// nextHeader holds the key from NextKey, in the same format as the raft keys.
	nextHeader = "node-key-next"
	// exposedHeader is set if the node key was stored unencrypted before autolock was enabled.
	exposedHeader = "node-key-exposed"

	// RaftKeySize is the size of the raft log's key in bytes.
	RaftKeySize = 32
	kekSize     = 32
	yes         = "true"
)

// keyFile is the content of a node's key file: PKCS#8 with PEM headers. Headers
// that this version does not know are kept. In a locked file the node key and the
// raft log's keys are encrypted.
type keyFile struct {
	key     Key
	headers map[string]string
	// kek is the unlock key, or nil if the file is not locked.
	kek []byte
}

func (f keyFile) encode() ([]byte, error) {
	if f.kek == nil {
		return encodePrivateKey(f.key.private, f.headers)
	}
	der, err := x509.MarshalPKCS8PrivateKey(f.key.private)
	if err != nil {
		return nil, fmt.Errorf("encode a private key: %w", err)
	}
	if der, err = encryptPKCS8(der, f.kek); err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: encryptedKeyBlock, Headers: f.headers, Bytes: der})
	if text == nil {
		return nil, model.Errorf(model.Invalid, "encode a private key: a header has a colon in its name")
	}
	return text, nil
}

// parseKeyFile parses a key file, trying each of keks if it is locked. It returns ErrLocked
// if keks is empty and ErrWrongKEK if none works.
func parseKeyFile(text []byte, keks ...[]byte) (keyFile, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return keyFile{}, model.Errorf(model.Invalid, "no PEM block in %d bytes", len(text))
	}
	if block.Type != encryptedKeyBlock {
		return keyFileOf(block, nil)
	}
	for _, kek := range keks {
		der, err := decryptPKCS8(block.Bytes, kek)
		if err == nil {
			plain := &pem.Block{Type: keyBlock, Headers: block.Headers, Bytes: der}
			if file, err := keyFileOf(plain, kek); err == nil {
				return file, nil
			}
			err = errDecrypt // a wrong key can produce valid padding by chance
		}
		if !errors.Is(err, errDecrypt) {
			return keyFile{}, model.Errorf(model.Invalid, "private key: %w", err)
		}
	}
	if len(keks) > 0 {
		return keyFile{}, errWrongKEK
	}
	return keyFile{}, ErrLocked
}

func keyFileOf(block *pem.Block, kek []byte) (keyFile, error) {
	signer, err := parsePrivateKey(block)
	if err != nil {
		return keyFile{}, err
	}
	private, ok := signer.(*ecdsa.PrivateKey)
	if !ok {
		return keyFile{}, model.Errorf(model.Invalid, "node key must be ECDSA, not %T", signer)
	}
	return keyFile{key: Key{private}, headers: block.Headers, kek: kek}, nil
}

// dek returns the key of the raft log in a header, nil when the file has none.
func (f keyFile) dek(header string) (*[RaftKeySize]byte, error) {
	text, ok := f.headers[header]
	if !ok {
		return nil, nil //nolint:nilnil // there is none, and that is no error
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "header %s: %w", header, err)
	}
	var record api.MaybeEncryptedRecord
	if err := proto.Unmarshal(raw, &record); err != nil {
		return nil, model.Errorf(model.Invalid, "header %s: %w", header, err)
	}
	data, err := f.open(&record)
	if err != nil {
		return nil, fmt.Errorf("header %s: %w", header, err)
	}
	if len(data) != RaftKeySize {
		return nil, model.Errorf(model.Invalid, "header %s holds %d bytes, a key has %d", header, len(data), RaftKeySize)
	}
	return (*[RaftKeySize]byte)(data), nil
}

func (f keyFile) open(record *api.MaybeEncryptedRecord) ([]byte, error) {
	switch record.GetAlgorithm() {
	case api.MaybeEncryptedRecord_NONE:
		return record.GetData(), nil
	case api.MaybeEncryptedRecord_SECRETBOX_SALSA20_POLY1305:
		if f.kek == nil {
			return nil, model.Errorf(model.Precondition, "it is encrypted, but the key file is not locked: it needs the swarm's unlock key")
		}
		if len(record.GetNonce()) != 24 {
			return nil, model.Errorf(model.Invalid, "its nonce has %d bytes, want 24", len(record.GetNonce()))
		}
		data, ok := secretbox.Open(nil, record.GetData(), (*[24]byte)(record.GetNonce()), (*[kekSize]byte)(f.kek))
		if !ok {
			return nil, model.Errorf(model.Invalid, "cannot decrypt it with the unlock key")
		}
		return data, nil
	}
	return nil, model.Errorf(model.Precondition, "unsupported encryption algorithm %s", record.GetAlgorithm())
}

// withDEK returns a copy of f with key stored in header. A nil key removes the header.
func (f keyFile) withDEK(header string, key *[RaftKeySize]byte) (keyFile, error) {
	if key == nil {
		return f.without(header), nil
	}
	record := &api.MaybeEncryptedRecord{Algorithm: api.MaybeEncryptedRecord_NONE, Data: key[:]}
	if f.kek != nil {
		var nonce [24]byte
		if _, err := rand.Read(nonce[:]); err != nil {
			return f, fmt.Errorf("encrypt the raft log's key: %w", err)
		}
		record.Algorithm = api.MaybeEncryptedRecord_SECRETBOX_SALSA20_POLY1305
		record.Nonce = nonce[:]
		record.Data = secretbox.Seal(nil, key[:], &nonce, (*[kekSize]byte)(f.kek))
	}
	raw, err := proto.Marshal(record)
	if err != nil {
		return f, model.Errorf(model.Internal, "header %s: %w", header, err)
	}
	return f.with(header, base64.StdEncoding.EncodeToString(raw)), nil
}

// next returns the key in nextHeader, or the zero Key.
func (f keyFile) next() (Key, error) {
	raw, err := f.dek(nextHeader)
	if raw == nil || err != nil {
		return Key{}, err
	}
	return keyOf(raw)
}

func (f keyFile) with(header, value string) keyFile {
	f.headers = maps.Clone(f.headers)
	if f.headers == nil {
		f.headers = make(map[string]string)
	}
	f.headers[header] = value
	return f
}

func (f keyFile) without(header string) keyFile {
	f.headers = maps.Clone(f.headers)
	delete(f.headers, header)
	return f
}

// version returns the value of versionHeader, or 0 if it is missing or malformed.
func (f keyFile) version() uint64 {
	n, err := strconv.ParseUint(f.headers[versionHeader], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// rewrap returns f encrypted with kek, or unencrypted if kek is nil.
func (f keyFile) rewrap(version uint64, kek []byte) (keyFile, error) {
	next := f
	next.kek = bytes.Clone(kek)
	next = next.with(versionHeader, strconv.FormatUint(version, 10))
	for _, header := range []string{raftKeyHeader, pendingHeader, nextHeader} {
		key, err := f.dek(header)
		if err != nil {
			return f, err
		}
		if next, err = next.withDEK(header, key); err != nil {
			return f, err
		}
	}
	if f.kek == nil && kek != nil {
		// The unencrypted keys may still be recoverable from disk, so they must be replaced.
		next = next.with(exposedHeader, yes).without(nextHeader)
		if _, ok := next.headers[raftKeyHeader]; ok {
			next = next.with(rotateHeader, yes)
		}
	}
	return next, nil
}
