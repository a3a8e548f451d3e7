package users

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// DefaultTTL is the lifetime of a user unless the request sets one.
	DefaultTTL = 365 * 24 * time.Hour
	minTTL     = time.Minute
	maxTTL     = 5 * DefaultTTL
	maxUsers   = 1000
)

// Server implements skep.v1.Users.
type Server struct {
	skep.UnimplementedUsersServer
	Store *store.Store
	NewID func() string
}

// CreateUser stores a user and issues a certificate.
func (s *Server) CreateUser(ctx context.Context, r *skep.CreateUserRequest) (*skep.UserCertificate, error) {
	if err := model.CheckObjectName("user", r.GetName()); err != nil {
		return nil, err
	}
	if err := rights.Check(r.GetRights()); err != nil {
		return nil, err
	}
	return s.certify(ctx, r.GetCsr(), r.GetTtl(), func(tx *store.Tx) (*skep.User, error) {
		if _, err := find(tx.Snapshot, r.GetName()); err == nil {
			return nil, model.Errorf(model.Exists,
				"user %s already exists: choose another name, or use 'swarmctl user renew'", r.GetName())
		}
		if count(tx.Snapshot) >= maxUsers {
			return nil, model.Errorf(model.Exhausted,
				"the swarm has the maximum of %d users: remove some with 'swarmctl user rm'", maxUsers)
		}
		created := timestamppb.New(tx.Now())
		return &skep.User{Id: s.NewID(), Name: r.GetName(), Rights: r.GetRights(), CreatedAt: created}, nil
	})
}

// RenewUser moves a user's expiry and issues another certificate.
func (s *Server) RenewUser(ctx context.Context, r *skep.RenewUserRequest) (*skep.UserCertificate, error) {
	return s.certify(ctx, r.GetCsr(), r.GetTtl(), func(tx *store.Tx) (*skep.User, error) {
		return find(tx.Snapshot, r.GetName())
	})
}

// certify stores the user that subject returns with a new expiry, and issues a certificate.
func (s *Server) certify(
	ctx context.Context, csr []byte, lifetime *durationpb.Duration, subject func(*store.Tx) (*skep.User, error),
) (issued *skep.UserCertificate, _ error) {
	ttl := DefaultTTL
	if lifetime != nil {
		ttl = lifetime.AsDuration()
	}
	if ttl < minTTL || ttl > maxTTL {
		return nil, model.Errorf(model.Invalid,
			"a user cannot last %s: choose a lifetime from 1m to 43800h (5 years)", ttl)
	}
	public, err := requestKey(csr)
	if err != nil {
		return nil, err
	}
	err = s.Store.Update(ctx, func(tx *store.Tx) error {
		u, err := subject(tx)
		if err != nil {
			return err
		}
		u.ExpiresAt = timestamppb.New(tx.Now().Add(ttl).Truncate(time.Second))
		if err := collection.Users().Put(tx, u); err != nil {
			return err
		}
		authority, err := ensureAuthority(tx)
		if err != nil {
			return err
		}
		issued, err = authority.issue(u, public, tx.Now())
		return err
	})
	if err != nil {
		return nil, err
	}
	return issued, nil
}

// UpdateUser replaces a user's rights.
func (s *Server) UpdateUser(ctx context.Context, r *skep.UpdateUserRequest) (u *skep.User, _ error) {
	if err := rights.Check(r.GetRights()); err != nil {
		return nil, err
	}
	err := s.Store.Update(ctx, func(tx *store.Tx) (err error) {
		if u, err = find(tx.Snapshot, r.GetName()); err != nil {
			return err
		}
		if r.GetPrevious() != nil && !proto.Equal(r.GetPrevious(), u.GetRights()) {
			return model.Errorf(model.Conflict, "user %s was changed since it was read: try again", u.GetName())
		}
		u.Rights = r.GetRights()
		return collection.Users().Put(tx, u)
	})
	if err != nil {
		return nil, err
	}
	return u, nil
}

// RemoveUser deletes a user.
func (s *Server) RemoveUser(ctx context.Context, r *skep.RemoveUserRequest) (*skep.RemoveUserResponse, error) {
	err := s.Store.Update(ctx, func(tx *store.Tx) error {
		u, err := find(tx.Snapshot, r.GetName())
		if err != nil {
			return err
		}
		return Remove(tx, u.GetId())
	})
	if err != nil {
		return nil, err
	}
	return &skep.RemoveUserResponse{}, nil
}

// Remove deletes the user with an ID, and the authority with the last one.
func Remove(tx *store.Tx, id string) error {
	if err := tx.Remove(store.KindResource, id); err != nil || count(tx.Snapshot) > 0 {
		return err
	}
	return tx.Remove(store.KindResource, state.UserAuthorityKind)
}

// ListUsers lists the users by name.
func (s *Server) ListUsers(context.Context, *skep.ListUsersRequest) (*skep.ListUsersResponse, error) {
	return &skep.ListUsersResponse{Users: collection.Users().SortedBy(s.Store.Read(), (*skep.User).GetName)}, nil
}

// WhoAmI describes the caller, who expires with the certificate that was presented.
func (s *Server) WhoAmI(ctx context.Context, _ *skep.WhoAmIRequest) (*skep.User, error) {
	caller := cmp.Or(rights.From(ctx), rights.Admin("node"))
	if u, ok := collection.Users().Get(s.Store.Read(), caller.UserID); ok {
		if !caller.Expires.IsZero() {
			u.ExpiresAt = timestamppb.New(caller.Expires)
		}
		return u, nil
	}
	return &skep.User{Name: caller.Name, Rights: caller.Rights}, nil
}

func find(s *store.Snapshot, name string) (*skep.User, error) {
	r, ok := s.Resources.Named(state.UserResourceName(name))
	if !ok {
		r, _ = s.Resources.Get(name)
	}
	if u, ok := state.UserOf(r); ok {
		return u, nil
	}
	return nil, model.Errorf(model.NotFound, "user %.80q not found; 'swarmctl user ls' lists them", name)
}

func count(s *store.Snapshot) int { return len(slices.Collect(s.ResourcesOf(state.UserKind))) }
