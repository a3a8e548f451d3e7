package uitoken

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

// Prefix starts every token. The token's ID, a dash and a 128-bit secret follow.
const Prefix = "SKEPUI-1-"

// Errors of Verify.
var (
	ErrMalformed = errors.New("this is not a dashboard token, which starts with " + Prefix)
	ErrUnknown   = errors.New("the token is unknown or was revoked")
	ErrExpired   = errors.New("the token has expired")
)

// Verify returns nil if token is valid in s at time now.
func Verify(s *store.Snapshot, token string, now time.Time) error {
	rest, prefixed := strings.CutPrefix(token, Prefix)
	id, _, separated := strings.Cut(rest, "-")
	if !prefixed || !separated {
		return ErrMalformed
	}
	r, _ := s.Resources.Get(id)
	stored, ok := state.DashboardTokenOf(r)
	switch {
	case !ok || subtle.ConstantTimeCompare([]byte(stored.Hash), []byte(hash(token))) != 1:
		return ErrUnknown
	case expired(r, now):
		return ErrExpired
	}
	return nil
}

// generate returns a new token and the resource that stores it.
func generate(id, name string, expires time.Time) (string, *api.Resource) {
	token := Prefix + id + "-" + rand.Text()
	return token, state.DashboardToken{Name: name, Hash: hash(token), Expires: expires}.Resource(id)
}

func hash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

func expired(r *api.Resource, now time.Time) bool {
	token, _ := state.DashboardTokenOf(r)
	return !now.Before(token.Expires)
}

func infoOf(r *api.Resource) *skep.DashboardToken {
	token, _ := state.DashboardTokenOf(r)
	return &skep.DashboardToken{
		Id: r.GetId(), Name: token.Name,
		CreatedAt: r.GetMeta().GetCreatedAt(), ExpiresAt: timestamppb.New(token.Expires),
	}
}
