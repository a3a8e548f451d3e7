package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/distribution/reference"
	dockerconfig "github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/moby/moby/api/pkg/authconfig"
	registrytypes "github.com/moby/moby/api/types/registry"

	"skep/api"
	"skep/internal/docker/registry"
)

// registry defines the flags that involve the image's registry.
func (f *specFlags) registry() {
	f.flag("with-registry-auth", "Send your 'docker login' credentials for the image's registry to the nodes", func(d *draft, send bool) (err error) {
		c := d.container()
		if c == nil {
			return errContainerOnly
		}
		c.PullOptions = &api.ContainerSpec_PullOptions{}
		if !send {
			return nil
		}
		if c.PullOptions.RegistryAuth, err = registryAuth(c.Image); err == nil && c.PullOptions.RegistryAuth == "" {
			// Without pull options, the manager keeps the credentials that the service already has.
			c.PullOptions = nil
			d.warnf("no registry login found for %s; continuing without sending credentials", c.Image)
		}
		return err
	})
	resolve := f.set.Bool("resolve-image", false, "Query the registry to pin the image's digest and supported platforms")
	skip := f.set.Bool("no-resolve-image", false, "Do not query the registry (the default)")
	f.flags = append(f.flags, specFlag{"resolve-image", func(ctx context.Context, d *draft) error {
		switch {
		case !*resolve:
			return nil
		case *skip:
			return errors.New("cannot be combined with --no-resolve-image")
		case d.container() == nil:
			return errContainerOnly
		}
		lookup := imageLookup{login: d.container().GetPullOptions().GetRegistryAuth(), mayUseLocalLogin: true}
		if lookup.run(ctx, d.registries, d.container().Image); lookup.err != nil {
			return lookup.err
		}
		if d.container().Image = lookup.pinned; !f.set.Changed("platform") {
			d.placement().Platforms = lookup.platforms
		}
		return nil
	}})
}

// registryAuth returns the user's credentials for an image's registry in the encoding of
// X-Registry-Auth, or "" if the user is not logged in.
func registryAuth(image string) (string, error) {
	auth, err := registryLogin(image)
	if err != nil || registry.LoginOf(auth).Empty() {
		return "", err
	}
	return authconfig.Encode(auth)
}

// registryLogin parses an image name and looks up its registry in the docker CLI's configuration.
func registryLogin(image string) (auth registrytypes.AuthConfig, err error) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return auth, fmt.Errorf("image %q: %w", image, err)
	}
	file, err := dockerconfig.Load(os.Getenv(dockerconfig.EnvOverrideConfigDir))
	if err != nil {
		return auth, err
	}
	if !file.ContainsAuth() {
		file.CredentialsStore = credentials.DetectDefaultStore(file.CredentialsStore)
	}
	stored, err := file.GetAuthConfig(reference.Domain(name))
	if err != nil {
		return auth, fmt.Errorf("read the login for %s: %w", reference.Domain(name), err)
	}
	return registrytypes.AuthConfig(stored), nil
}
