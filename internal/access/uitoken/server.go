package uitoken

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// DefaultTTL is the lifetime of a token unless the request sets one.
	DefaultTTL = 24 * time.Hour
	minTTL     = time.Minute
	maxTTL     = 365 * 24 * time.Hour
	maxTokens  = 1000
)

// Server implements skep.v1.DashboardTokens.
type Server struct {
	skep.UnimplementedDashboardTokensServer
	Store *store.Store
	NewID func() string
	Now   func() time.Time
}

// CreateToken stores a new token and deletes the expired ones.
func (s *Server) CreateToken(ctx context.Context, r *skep.CreateDashboardTokenRequest) (*skep.CreateDashboardTokenResponse, error) {
	ttl := DefaultTTL
	if r.GetTtl() != nil {
		ttl = r.GetTtl().AsDuration()
	}
	if ttl < minTTL || ttl > maxTTL {
		return nil, model.Errorf(model.Invalid, "a token cannot last %s: choose a lifetime from 1m to 8760h (365 days)", ttl)
	}
	if r.GetName() != "" {
		if err := model.CheckName("token", r.GetName()); err != nil {
			return nil, err
		}
	}
	now := s.Now()
	token, resource := generate(s.NewID(), r.GetName(), now.Add(ttl))
	if err := s.Store.Update(ctx, func(tx *store.Tx) error {
		if err := prepare(tx, now); err != nil {
			return err
		}
		return collection.Put(tx, resource)
	}); err != nil {
		return nil, err
	}
	return &skep.CreateDashboardTokenResponse{Token: token, Info: infoOf(resource)}, nil
}

// prepare deletes expired tokens and enforces maxTokens.
func prepare(tx *store.Tx, now time.Time) error {
	valid := 0
	for _, r := range slices.Collect(tx.ResourcesOf(state.DashboardTokenKind)) {
		if !expired(r, now) {
			valid++
		} else if err := tx.Delete(r); err != nil {
			return err
		}
	}
	if valid >= maxTokens {
		return model.Errorf(model.Exhausted, "the swarm has the maximum of %d dashboard tokens: revoke some with 'swarmctl ui token rm'", maxTokens)
	}
	return nil
}

// ListTokens lists the tokens that have not expired, oldest first.
func (s *Server) ListTokens(context.Context, *skep.ListDashboardTokensRequest) (*skep.ListDashboardTokensResponse, error) {
	var tokens []*skep.DashboardToken
	now := s.Now()
	for r := range s.Store.Read().ResourcesOf(state.DashboardTokenKind) {
		if !expired(r, now) {
			tokens = append(tokens, infoOf(r))
		}
	}
	slices.SortFunc(tokens, func(a, b *skep.DashboardToken) int {
		return cmp.Or(a.CreatedAt.AsTime().Compare(b.CreatedAt.AsTime()), cmp.Compare(a.Id, b.Id))
	})
	return &skep.ListDashboardTokensResponse{Tokens: tokens}, nil
}

// RevokeToken deletes a token.
func (s *Server) RevokeToken(ctx context.Context, r *skep.RevokeDashboardTokenRequest) (*skep.RevokeDashboardTokenResponse, error) {
	if err := s.Store.Update(ctx, func(tx *store.Tx) error {
		resource, _ := tx.Resources.Get(r.GetId())
		if resource.GetKind() != state.DashboardTokenKind {
			// The length of an ID, so that a whole token given by mistake is not repeated.
			return model.Errorf(model.NotFound, "no dashboard token has the ID %.25q; 'swarmctl ui token ls' lists them", r.GetId())
		}
		return tx.Delete(resource)
	}); err != nil {
		return nil, err
	}
	return &skep.RevokeDashboardTokenResponse{}, nil
}
