package seal

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// HeaderSize is the size of a file's header.
const HeaderSize = 72

const (
	saltAt    = 16
	checkAt   = saltAt + 32
	checkSize = 16
	sumAt     = HeaderSize - 4 // offset of the checksum
)

// Errors wrapped by Open.
var (
	// ErrForeign means that the magic does not match.
	ErrForeign = errors.New("unrecognized file type")
	// ErrNewer means that a newer release wrote the file.
	ErrNewer = errors.New("the file format is newer than this release supports")
	// ErrKey means that the key does not match.
	ErrKey = errors.New("the file was encrypted with another key")
	// ErrHeader means that the header is corrupt.
	ErrHeader = errors.New("the file header is damaged")
)

// Key is a data encryption key.
type Key [32]byte

// Kind is a kind of file.
type Kind struct {
	// Name is used in error messages.
	Name string
	// Magic is the first 8 bytes of the file.
	Magic string
	// Format is the format written. Open accepts it and all earlier ones.
	Format uint32
}

// Box seals and opens the frames of one file.
type Box struct{ aead cipher.AEAD }

// New returns the header of a new file and the box for its frames.
func New(kind Kind, key Key) ([]byte, *Box, error) {
	header := make([]byte, HeaderSize)
	copy(header, kind.Magic)
	binary.LittleEndian.PutUint32(header[8:], kind.Format)
	if _, err := rand.Read(header[saltAt:checkAt]); err != nil {
		return nil, nil, fmt.Errorf("generate salt: %w", err)
	}
	box, check, err := derive(kind, key, header[saltAt:checkAt])
	if err != nil {
		return nil, nil, err
	}
	copy(header[checkAt:checkAt+checkSize], check)
	binary.LittleEndian.PutUint32(header[sumAt:], checksum(header[:sumAt]))
	return header, box, nil
}

// Open validates a file's header and returns its box and format.
func Open(kind Kind, key Key, header []byte) (*Box, uint32, error) {
	switch {
	case len(header) < len(kind.Magic):
		return nil, 0, fmt.Errorf("%w: it has %d bytes", ErrHeader, len(header))
	case !bytes.HasPrefix(header, []byte(kind.Magic)):
		return nil, 0, ErrForeign
	case len(header) < HeaderSize:
		return nil, 0, fmt.Errorf("%w: it has %d bytes", ErrHeader, len(header))
	case binary.LittleEndian.Uint32(header[sumAt:]) != checksum(header[:sumAt]):
		return nil, 0, fmt.Errorf("%w: wrong checksum", ErrHeader)
	}
	format := binary.LittleEndian.Uint32(header[8:])
	switch {
	case format == 0:
		return nil, 0, fmt.Errorf("%w: invalid format 0", ErrHeader)
	case format > kind.Format:
		return nil, format, fmt.Errorf("%w: found %d, supported up to %d", ErrNewer, format, kind.Format)
	}
	box, check, err := derive(kind, key, header[saltAt:checkAt])
	if err != nil {
		return nil, format, err
	}
	if subtle.ConstantTimeCompare(check, header[checkAt:checkAt+checkSize]) != 1 {
		return nil, format, ErrKey
	}
	return box, format, nil
}

func derive(kind Kind, key Key, salt []byte) (box *Box, check []byte, err error) {
	secret, err := hkdf.Key(sha256.New, key[:], salt, kind.Magic, 32+checkSize)
	if err != nil {
		return nil, nil, fmt.Errorf("derive the key of a file: %w", err)
	}
	block, err := aes.NewCipher(secret[:32])
	if err != nil {
		return nil, nil, fmt.Errorf("derive the key of a file: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, nil, fmt.Errorf("derive the key of a file: %w", err)
	}
	return &Box{aead}, secret[32:], nil
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }
