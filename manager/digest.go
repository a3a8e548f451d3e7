package manager

import (
	"bytes"
	"crypto/sha256"

	"skep/store"
)

// Digests hash re-encoded protobuf, which is only deterministic within one binary. On the wire a
// digest therefore starts with a tag that identifies the build, and is compared only with digests
// that have the same tag.
const (
	// taggedDigest is the first byte of a tag.
	taggedDigest = 0x80
	tagSize      = 16
)

// digestTag identifies the build that computed a digest.
type digestTag [tagSize]byte

func newDigestTag(buildID string) digestTag {
	tag, sum := digestTag{taggedDigest}, sha256.Sum256([]byte(buildID))
	copy(tag[1:], sum[:])
	return tag
}

// encode returns the wire form of d.
func (t digestTag) encode(d store.Digest) []byte { return append(t[:], d.Bytes()...) }

// matches reports whether an encoded digest was computed by the same build.
func (t digestTag) matches(digest []byte) bool { return bytes.HasPrefix(digest, t[:]) }
