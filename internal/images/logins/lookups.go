package logins

import (
	"context"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/store"
)

// Lookups asks a registry with the logins of one service.
type Lookups struct {
	server *Server
	own    string
	stored *skep.StoredRegistryLogin
}

// LookupsFor returns the lookups with the login that a new task of svc would get. Without mayUseOthers, they use only a
// login in its current spec.
func (m *Server) LookupsFor(s *store.Snapshot, svc *api.Service, mayUseOthers bool) Lookups {
	spec := svc.GetSpec().GetTask()
	if !mayUseOthers {
		return Lookups{server: m, own: spec.GetContainer().GetPullOptions().GetRegistryAuth()}
	}
	own, stored := choose(s, svc.GetId(), spec)
	if stored != nil {
		return Lookups{server: m, stored: stored}
	}
	// The token of a CI job expires when that ends.
	return Lookups{server: m, own: own, stored: storedFor(s, spec.GetContainer().GetImage())}
}

// Key is the same for lookups with the same logins. It contains a password.
func (l Lookups) Key() string { return l.stored.GetLogin().GetScope() + " " + l.own }

// Digest implements [registry.Client.Digest].
func (l Lookups) Digest(ctx context.Context, image reference.Named) (digest string, err error) {
	err = l.server.withLogins(ctx, l.own, l.stored, func(login registry.Login) (err error) {
		digest, err = l.server.client.Digest(ctx, image, login)
		return err
	})
	return digest, err
}

// Tags implements [registry.Client.Tags].
func (l Lookups) Tags(ctx context.Context, repository reference.Named, after string) (tags []string, cut bool, err error) {
	err = l.server.withLogins(ctx, l.own, l.stored, func(login registry.Login) (err error) {
		tags, cut, err = l.server.client.Tags(ctx, repository, login, after)
		return err
	})
	return tags, cut, err
}

// UnchangedPlatforms implements [registry.Client.UnchangedPlatforms]. A failure gives none, so that the image counts as new.
func (l Lookups) UnchangedPlatforms(ctx context.Context, repository reference.Named, digests [2]string) (unchanged []string) {
	_ = l.server.withLogins(ctx, l.own, l.stored, func(login registry.Login) (err error) {
		unchanged, err = l.server.client.UnchangedPlatforms(ctx, repository, login, digests)
		return err
	})
	return unchanged
}

// ImageVersion implements [registry.Client.Version] with the logins of a service. A failure gives "".
func (m *Server) ImageVersion(ctx context.Context, svc *api.Service, image string) (version string) {
	name, _ := reference.ParseNormalizedNamed(image)
	pinned, hasDigest := name.(reference.Canonical)
	if !hasDigest {
		return ""
	}
	l := m.LookupsFor(m.cfg.Store.Read(), svc, true)
	_ = m.withLogins(ctx, l.own, l.stored, func(login registry.Login) (err error) {
		version, err = m.client.Version(ctx, pinned, login)
		return err
	})
	return version
}

// ImagePlatforms returns the platforms of an image as placement constraints. It asks with the logins of a service.
func (m *Server) ImagePlatforms(ctx context.Context, svc *api.Service, image string) (platforms []*api.Platform, _ error) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil, err
	}
	l := m.LookupsFor(m.cfg.Store.Read(), svc, true)
	err = m.withLogins(ctx, l.own, l.stored, func(login registry.Login) error {
		found, err := m.client.Resolve(ctx, name, login, "")
		platforms = registry.PlacementPlatforms(found)
		return err
	})
	return platforms, err
}
