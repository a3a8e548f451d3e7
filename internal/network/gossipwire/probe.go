package gossipwire

import (
	"crypto/rand"
	"encoding/binary"

	"skep/api"
)

// PutMarker writes a marker to the start of b.
func PutMarker(b []byte, round, id uint32) {
	binary.BigEndian.PutUint32(b, round)
	binary.BigEndian.PutUint32(b[4:], id)
}

// NewRound returns the number for a round. Its highest bit is set, because small SPIs are reserved and
// zero means a round without probes.
func NewRound() uint32 {
	var b [4]byte
	_, _ = rand.Read(b[:]) // it never fails
	return binary.BigEndian.Uint32(b[:]) | 1<<31
}

// SealProbe returns the payload of a probe for the gossip port, given the cluster's network keys.
func SealProbe(keys []*api.EncryptionKey, round, id uint32) ([]byte, error) {
	var nonce [NonceSize]byte
	_, _ = rand.Read(nonce[:NonceMarker])
	PutMarker(nonce[NonceMarker:], round, id)
	return EmptyPacket(keys, nonce)
}

const (
	// MarkerSize is that of the number of a round and the ID of a probe, by which a node recognizes a probe.
	MarkerSize = 8
	// NonceMarker is the offset of the marker in the nonce of a gossip packet, which it ends.
	NonceMarker = NonceSize - MarkerSize
)
