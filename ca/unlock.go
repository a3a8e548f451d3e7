package ca

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"

	"skep/api"
	"skep/internal/sys/cleantext"
	"skep/model"
)

const (
	unlockPrefix = "SWMKEY-1-"
	// UnlockKeySize is the size of an unlock key in bytes.
	UnlockKeySize = 32
)

// UnlockKey is the autolock key, written as SWMKEY-1-<unpadded base64>. It prints as
// "[secret]". The zero value means that autolock is off.
type UnlockKey struct {
	key [UnlockKeySize]byte
	set bool
}

// NewUnlockKey generates a random key.
func NewUnlockKey() (UnlockKey, error) {
	k := UnlockKey{set: true}
	if _, err := rand.Read(k.key[:]); err != nil {
		return UnlockKey{}, fmt.Errorf("generate unlock key: %w", err)
	}
	return k, nil
}

// UnlockKeyOf converts the raw form used by the API. Empty input gives the zero key.
func UnlockKeyOf(raw []byte) (UnlockKey, error) {
	switch len(raw) {
	case 0:
		return UnlockKey{}, nil
	case UnlockKeySize:
		return UnlockKey{key: [UnlockKeySize]byte(raw), set: true}, nil
	}
	return UnlockKey{}, model.Errorf(model.Invalid, "invalid unlock key: it has %d bytes, a key has %d: rotate it with \"swarmctl cluster unlock-key --rotate\"", len(raw), UnlockKeySize)
}

// ParseUnlockKey parses a key, ignoring a BOM and surrounding space. Errors never include the key.
func ParseUnlockKey(text string) (UnlockKey, error) {
	const next = "print it with \"swarmctl cluster unlock-key\" on a manager that is not locked"
	text = cleantext.Normalize(text)
	coded, ok := strings.CutPrefix(text, unlockPrefix)
	switch {
	case text == "":
		return UnlockKey{}, model.Errorf(model.Invalid, "invalid unlock key: it is empty: %s", next)
	case !ok && strings.HasPrefix(text, tokenPrefix):
		return UnlockKey{}, model.Errorf(model.Invalid, "invalid unlock key: this is a join token, an unlock key begins with %s: %s", unlockPrefix, next)
	case !ok:
		return UnlockKey{}, model.Errorf(model.Invalid, "invalid unlock key: it does not begin with %s: %s", unlockPrefix, next)
	}
	raw, err := base64.RawStdEncoding.Strict().DecodeString(coded)
	if err != nil || len(raw) != UnlockKeySize {
		return UnlockKey{}, model.Errorf(model.Invalid, "invalid unlock key: %s must be followed by %d characters of base64: it may have been cut off: %s",
			unlockPrefix, base64.RawStdEncoding.EncodedLen(UnlockKeySize), next)
	}
	return UnlockKey{key: [UnlockKeySize]byte(raw), set: true}, nil
}

// UnlockKeyIn returns the key that the cluster object holds, the zero key when
// its managers are not locked.
func UnlockKeyIn(cluster *api.Cluster) (UnlockKey, error) {
	for _, k := range cluster.GetUnlockKeys() {
		if k.GetSubsystem() == ManagerOU {
			return UnlockKeyOf(k.GetKey())
		}
	}
	return UnlockKey{}, nil
}

// IsZero reports whether k is the zero key.
func (k UnlockKey) IsZero() bool { return !k.set }

// Bytes returns a copy of the raw key, or nil for the zero key.
func (k UnlockKey) Bytes() []byte {
	if !k.set {
		return nil
	}
	return append([]byte(nil), k.key[:]...)
}

// Reveal returns the key's text form, or "" for the zero key.
func (k UnlockKey) Reveal() string {
	if !k.set {
		return ""
	}
	return unlockPrefix + base64.RawStdEncoding.EncodeToString(k.key[:])
}

// String keeps unlock keys out of messages.
func (UnlockKey) String() string { return "[secret]" }

// GoString keeps unlock keys out of %#v.
func (UnlockKey) GoString() string { return "[secret]" }

// LogValue keeps unlock keys out of logs.
func (UnlockKey) LogValue() slog.Value { return slog.StringValue("[secret]") }
