package logins

import (
	"context"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/model"
)

// ImageVolumes reads from its registry which paths the image of a container declares with VOLUME. It tries the logins
// as [Server.ResolveImage] does. The image must have a digest.
func (m *Server) ImageVolumes(ctx context.Context, c *api.ContainerSpec, examined []string) (*skep.ImageVolumes, error) {
	name, err := reference.ParseNormalizedNamed(c.GetImage())
	pinned, hasDigest := name.(reference.Canonical)
	if err != nil || !hasDigest {
		return nil, model.Errorf(model.Invalid, "image %.300q has no valid digest", c.GetImage())
	}
	var volumes *skep.ImageVolumes
	err = m.withLogins(ctx, c.GetPullOptions().GetRegistryAuth(), storedFor(m.cfg.Store.Read(), c.Image), func(login registry.Login) (err error) {
		volumes, err = m.client.Volumes(ctx, pinned, login, examined)
		return err
	})
	return volumes, err
}
