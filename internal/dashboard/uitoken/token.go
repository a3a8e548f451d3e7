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
	"skep/store"
)

// Prefix starts every token. The token's ID, a dash and a 128-bit secret follow.
const Prefix = "SKEPUI-1-"

// kind is the extension name and resource kind of tokens.
const kind = "skep.ui-token"

// Labels of a token's resource. Unlike a payload, they need no message type that an older release lacks.
const (
	nameLabel    = "name"
	hashLabel    = "sha256"
	expiresLabel = "expires"
)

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
	stored := r.GetAnnotations().GetLabels()[hashLabel]
	switch {
	case r.GetKind() != kind || subtle.ConstantTimeCompare([]byte(stored), []byte(hash(token))) != 1:
		return ErrUnknown
	case expired(r, now):
		return ErrExpired
	}
	return nil
}

// generate returns a new token and the resource that stores it.
func generate(id, name string, expires time.Time) (string, *api.Resource) {
	token := Prefix + id + "-" + rand.Text()
	return token, &api.Resource{Id: id, Kind: kind, Annotations: &api.Annotations{Name: kind + "." + id, Labels: map[string]string{
		nameLabel: name, hashLabel: hash(token), expiresLabel: expires.UTC().Format(time.RFC3339),
	}}}
}

func hash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

func expiry(r *api.Resource) time.Time {
	at, _ := time.Parse(time.RFC3339, r.GetAnnotations().GetLabels()[expiresLabel]) // the zero time has passed
	return at
}

func expired(r *api.Resource, now time.Time) bool { return !now.Before(expiry(r)) }

func infoOf(r *api.Resource) *skep.DashboardToken {
	return &skep.DashboardToken{
		Id: r.GetId(), Name: r.GetAnnotations().GetLabels()[nameLabel],
		CreatedAt: r.GetMeta().GetCreatedAt(), ExpiresAt: timestamppb.New(expiry(r)),
	}
}
