package deploy

import (
	"crypto/sha256"
	"encoding/hex"
)

// VariableHash returns what the record of a deploy stores for an unset variable, whose name may be the part of a
// password that follows a dollar sign.
func VariableHash(name string) string { return shortHash(name) }

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
