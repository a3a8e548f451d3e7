package model

import (
	"encoding/binary"
	"io"
)

// IDLength is the number of characters of every object ID.
const IDLength = 25

const (
	digits = "0123456789abcdefghijklmnopqrstuvwxyz"
	// idDigits is the base-36 length of a 136-bit number with its top bit set.
	idDigits = 27
	// Each division pass yields five digits, because 36⁵ fits in 32 bits.
	group     = 5
	groupSize = 36 * 36 * 36 * 36 * 36
)

// NewID returns a 25-character base-36 ID built from 17 random bytes. It panics if reading fails,
// which cannot happen with crypto/rand.Reader.
func NewID(random io.Reader) string {
	var raw [20]byte // a whole number of limbs; the first three bytes stay 0
	if _, err := io.ReadFull(random, raw[3:]); err != nil {
		panic("model: no randomness: " + err.Error())
	}
	raw[3] |= 0x80 // so that every ID has the same length
	var limbs [5]uint32
	for i := range limbs {
		limbs[i] = binary.BigEndian.Uint32(raw[4*i:])
	}
	var text [idDigits + group]byte
	for end := len(text); end > group-1; end -= group {
		rest := uint64(0)
		for i, limb := range limbs {
			rest = rest<<32 | uint64(limb)
			limbs[i], rest = uint32(rest/groupSize), rest%groupSize
		}
		for i := 1; i <= group; i++ {
			text[end-i] = digits[rest%36]
			rest /= 36
		}
	}
	// Drop the first digit, which has little entropy, and truncate to IDLength.
	first := len(text) - idDigits + 1
	return string(text[first : first+IDLength])
}
