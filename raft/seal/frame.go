package seal

import (
	"encoding/binary"
	"errors"
	"slices"
)

// FrameHeaderSize is the number of bytes before a frame's ciphertext.
const FrameHeaderSize = 24

const (
	overhead = 16 // of AES-GCM
	align    = 8
	padding  = 0xEE
)

// Errors returned by Box.Next.
var (
	// ErrEnd means that no frame was written at this position.
	ErrEnd = errors.New("end of frames")
	// ErrShort means that the frame is truncated.
	ErrShort = errors.New("unexpected end of file")
	// ErrChecksum means that the frame is corrupt.
	ErrChecksum = errors.New("wrong checksum")
	// ErrForged means that the checksums match but authentication failed.
	ErrForged = errors.New("decryption failed although the checksum is valid")
)

// Frame is one frame of a file.
type Frame struct {
	// Number is unique within the file.
	Number uint32
	// Tag is authenticated and not encrypted.
	Tag uint64
	// Plain is the content.
	Plain []byte
	// Size is the frame's size on disk. It is set even on error, if the frame header is
	// intact.
	Size int
}

// FrameSize returns the size on disk of a frame with n bytes of content.
func FrameSize(n int) int {
	end := FrameHeaderSize + n + overhead
	return end + align - end%align
}

// Seal appends a frame with content plain to dst. Number must be new in this file.
func (b *Box) Seal(dst []byte, number uint32, tag uint64, plain []byte) []byte {
	begin := len(dst)
	size := FrameSize(len(plain))
	dst = slices.Grow(dst, size)[:begin+FrameHeaderSize]
	header := dst[begin:]
	binary.LittleEndian.PutUint32(header[0:], uint32(len(plain)+overhead))
	binary.LittleEndian.PutUint32(header[4:], number)
	binary.LittleEndian.PutUint64(header[8:], tag)
	dst = b.aead.Seal(dst, nonce(number), plain, header[:16])
	header = dst[begin:]
	binary.LittleEndian.PutUint32(header[16:], checksum(header[FrameHeaderSize:]))
	binary.LittleEndian.PutUint32(header[20:], checksum(header[:20]))
	for len(dst) < begin+size {
		dst = append(dst, padding)
	}
	return dst
}

// Next decrypts the frame at the start of data, which must extend to the end of the
// frame or of the file. The plaintext overwrites buf if it fits.
func (b *Box) Next(buf, data []byte) (Frame, error) {
	header := data[:min(len(data), FrameHeaderSize)]
	if zero(header) {
		return Frame{}, ErrEnd
	}
	if len(header) < FrameHeaderSize {
		return Frame{}, ErrShort
	}
	if binary.LittleEndian.Uint32(header[20:]) != checksum(header[:20]) {
		return Frame{}, ErrChecksum
	}
	sealed := int(binary.LittleEndian.Uint32(header))
	f := Frame{
		Number: binary.LittleEndian.Uint32(header[4:]),
		Tag:    binary.LittleEndian.Uint64(header[8:]),
		Size:   FrameSize(sealed - overhead),
	}
	if sealed < overhead {
		return Frame{}, ErrForged
	}
	if len(data) < f.Size {
		return f, ErrShort
	}
	body := data[FrameHeaderSize : FrameHeaderSize+sealed]
	if binary.LittleEndian.Uint32(header[16:]) != checksum(body) {
		return f, ErrChecksum
	}
	for _, p := range data[FrameHeaderSize+sealed : f.Size] {
		if p != padding {
			return f, ErrChecksum
		}
	}
	plain, err := b.aead.Open(buf[:0], nonce(f.Number), body, header[:16])
	if err != nil {
		return f, ErrForged
	}
	f.Plain = plain
	return f, nil
}

func nonce(number uint32) []byte {
	n := make([]byte, 12)
	binary.LittleEndian.PutUint32(n, number)
	return n
}

func zero(b []byte) bool {
	for _, x := range b {
		if x != 0 {
			return false
		}
	}
	return true
}
