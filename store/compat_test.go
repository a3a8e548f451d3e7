package store_test

import (
	"encoding/base64"
	"encoding/hex"
	"os"
	"testing"

	"skep/store"
)

// The first release wrote this state and computed this digest. The state has an
// object of every kind and a task with every field set. Never regenerate either:
// a released manager stops when a digest of the same format differs from its own.
func TestReleasedStateOpensWithReleasedDigest(t *testing.T) {
	t.Parallel()
	f, err := os.Open("testdata/format1.base64")
	must(t, err)
	defer f.Close()
	s := store.New(store.Config{})
	must(t, s.Restore(base64.NewDecoder(base64.StdEncoding, f)))
	const want = "01533031a2d1ea1ce1d399e0ae546cc709"
	if got := hex.EncodeToString(digest(t, store.Digest{}, s.Read()).Bytes()); got != want {
		t.Errorf("digest = %s, want %s", got, want)
	}
}
