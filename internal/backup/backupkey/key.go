package backupkey

import (
	"errors"
	"strings"

	"filippo.io/age"

	"skep/internal/sys/cleantext"
)

// Generate returns a new secret key.
func Generate() (*age.X25519Identity, error) { return age.GenerateX25519Identity() } //nolint:staticcheck // the released format of backup keys

// Parse parses a secret key. It ignores comment lines, such as those that age-keygen writes.
func Parse(text string) (*age.X25519Identity, error) {
	keys, err := age.ParseIdentities(strings.NewReader(cleantext.Normalize(text)))
	if err == nil && len(keys) == 1 {
		if key, ok := keys[0].(*age.X25519Identity); ok {
			return key, nil
		}
	}
	return nil, errors.New("invalid backup key: expected the one line, starting with AGE-SECRET-KEY-1, that 'swarmctl cluster backup' printed")
}

// ParsePublic parses a public key.
func ParsePublic(text string) (*age.X25519Recipient, error) {
	key, err := age.ParseX25519Recipient(cleantext.Normalize(text)) //nolint:staticcheck // the released format of backup keys
	if err != nil {
		return nil, errors.New("invalid public key: expected the 62 characters, starting with age1, that 'swarmctl cluster backup' printed")
	}
	return key, nil
}
