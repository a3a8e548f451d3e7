package gossipwire

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"slices"

	"skep/api"
)

const (
	// Port is the engines' gossip port, on TCP and UDP.
	Port = 7946
	// Subsystem marks the gossip keys among a cluster's network keys.
	Subsystem = "networking:gossip"

	// NonceOffset is the position of the nonce in an encrypted packet.
	NonceOffset = 1
	// NonceSize is its length.
	NonceSize = 12

	unpaddedVersion = 1
	compoundMessage = 7
)

// Keyring returns the gossip keys with the primary key first. The primary is the second
// oldest key, which peers one rotation behind or ahead also have.
func Keyring(keys []*api.EncryptionKey) [][]byte {
	var own []*api.EncryptionKey
	for _, k := range keys {
		if k.GetSubsystem() == Subsystem {
			own = append(own, k)
		}
	}
	slices.SortFunc(own, func(a, b *api.EncryptionKey) int { return cmp.Compare(a.GetLamportTime(), b.GetLamportTime()) })
	if len(own) > 1 {
		own[0], own[1] = own[1], own[0]
	}
	var ring [][]byte
	for _, k := range own {
		ring = append(ring, k.GetKey())
	}
	return ring
}

// EmptyPacket returns an encrypted packet that holds a list of no messages. An engine ignores it, whereas
// it logs a warning for each packet that it cannot decrypt.
func EmptyPacket(keys []*api.EncryptionKey, nonce [NonceSize]byte) ([]byte, error) {
	ring := Keyring(keys)
	if len(ring) == 0 {
		return nil, errors.New("the swarm has no gossip key yet")
	}
	block, err := aes.NewCipher(ring[0])
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	header := append([]byte{unpaddedVersion}, nonce[:]...)
	return gcm.Seal(header, nonce[:], []byte{compoundMessage, 0}, nil), nil
}
