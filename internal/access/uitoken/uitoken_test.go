package uitoken

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// newServer returns a server whose clock reads *now.
func newServer() (s *Server, now *time.Time) {
	now = new(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))
	return &Server{Store: store.NewLocal(store.Config{}), NewID: func() string { return model.NewID(rand.Reader) }, Now: func() time.Time { return *now }}, now
}

func create(t *testing.T, s *Server) *skep.CreateDashboardTokenResponse {
	t.Helper()
	r, err := s.CreateToken(t.Context(), &skep.CreateDashboardTokenRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestVerify(t *testing.T) {
	t.Parallel()
	s, now := newServer()
	a, b, revoked := create(t, s), create(t, s), create(t, s)
	if _, err := s.RevokeToken(t.Context(), &skep.RevokeDashboardTokenRequest{Id: revoked.Info.Id}); err != nil {
		t.Fatal(err)
	}
	// Users can create resources of their own kinds with any labels.
	forged, resource := generate("forged", "", now.Add(time.Hour))
	resource.Kind = "mine"
	if err := s.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(resource) }); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		token string
		after time.Duration
		want  error
	}{
		"valid":          {a.Token, DefaultTTL - time.Second, nil},
		"expired":        {a.Token, DefaultTTL, ErrExpired},
		"revoked":        {revoked.Token, 0, ErrUnknown},
		"another secret": {strings.Replace(b.Token, b.Info.Id, a.Info.Id, 1), 0, ErrUnknown},
		"no secret":      {Prefix + a.Info.Id + "-", 0, ErrUnknown},
		"another kind":   {forged, 0, ErrUnknown},
		"only the ID":    {a.Info.Id, 0, ErrMalformed},
		"empty":          {"", 0, ErrMalformed},
	} {
		if err := Verify(s.Store.Read(), c.token, now.Add(c.after)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
	if _, err := s.RevokeToken(t.Context(), &skep.RevokeDashboardTokenRequest{Id: "forged"}); model.KindOf(err) != model.NotFound {
		t.Errorf("revoking a resource of another kind: got %v, want NotFound", err)
	}
}

func TestStoreHoldsOnlyAReservedHash(t *testing.T) {
	t.Parallel()
	s, _ := newServer()
	r := create(t, s)
	stored, _ := store.Get[*api.Resource](s.Store.Read(), r.Info.Id)
	if secret := strings.TrimPrefix(r.Token, Prefix+r.Info.Id+"-"); strings.Contains(prototext.Format(stored), secret) {
		t.Errorf("the secret is stored: %v", stored)
	}
	if !state.Reserved(stored.GetKind()) {
		t.Errorf("clients can write resources of kind %q", stored.GetKind())
	}
}

func TestExpiredTokensMakeRoom(t *testing.T) {
	t.Parallel()
	s, now := newServer()
	for range maxTokens {
		create(t, s)
	}
	if _, err := s.CreateToken(t.Context(), &skep.CreateDashboardTokenRequest{}); model.KindOf(err) != model.Exhausted {
		t.Fatalf("got %v, want Exhausted", err)
	}
	*now = now.Add(DefaultTTL)
	if r, err := s.ListTokens(t.Context(), nil); err != nil || len(r.Tokens) != 0 {
		t.Errorf("listed %d expired tokens, error %v", len(r.GetTokens()), err)
	}
	create(t, s)
	if n := s.Store.Read().Resources.Len(); n != 1 {
		t.Errorf("%d tokens are stored, want 1", n)
	}
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	s, _ := newServer()
	for _, r := range []*skep.CreateDashboardTokenRequest{
		{Ttl: durationpb.New(0)}, {Ttl: durationpb.New(-time.Hour)}, {Ttl: durationpb.New(maxTTL + 1)}, {Name: "a\nb"},
	} {
		if _, err := s.CreateToken(t.Context(), r); model.KindOf(err) != model.Invalid {
			t.Errorf("%v: got %v, want Invalid", r, err)
		}
	}
}
