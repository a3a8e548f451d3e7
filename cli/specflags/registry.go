package specflags

import (
	"context"
	"errors"

	"skep/api"
	"skep/internal/stack/deploy/deployclient"
)

// registry defines the flags that involve the image's registry.
func (f *Flags) registry() {
	f.flag("with-registry-auth", "Send your 'docker login' credentials for the image's registry to the nodes", func(d *Draft, send bool) (err error) {
		c := d.container()
		if c == nil {
			return errContainerOnly
		}
		c.PullOptions = &api.ContainerSpec_PullOptions{}
		if !send {
			return nil
		}
		if c.PullOptions.RegistryAuth, err = deployclient.RegistryAuth(c.Image); err != nil {
			return err
		}
		if c.PullOptions.RegistryAuth == "" {
			// Without pull options, the manager keeps the credentials that the service already has.
			c.PullOptions = nil
			d.warnf("no registry login found for %s; continuing without sending credentials", c.Image)
		}
		return nil
	})
	resolve := f.set.Bool("resolve-image", false, "Query the registry to pin the image's digest and supported platforms")
	skip := f.set.Bool("no-resolve-image", false, "Do not query the registry (the default)")
	f.flags = append(f.flags, specFlag{"resolve-image", func(ctx context.Context, d *Draft) error {
		switch {
		case !*resolve:
			return nil
		case *skip:
			return errors.New("cannot be combined with --no-resolve-image")
		case d.container() == nil:
			return errContainerOnly
		}
		pinned, platforms, err := deployclient.ResolveImage(ctx, d.Registries, d.container().Image, d.container().GetPullOptions().GetRegistryAuth())
		if err != nil {
			return err
		}
		d.container().Image = pinned
		if !f.set.Changed("platform") {
			d.placement().Platforms = platforms
		}
		return nil
	}})
}
