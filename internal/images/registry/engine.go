package registry

import (
	"context"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"skep/internal/engine/engineclient"
	"skep/model"
)

// inspectOnEngine has the engine look up an image, with its own proxy, certificates and fallback to HTTP.
func (c *Client) inspectOnEngine(
	ctx context.Context, image reference.Named, login Login,
) (out registry.DistributionInspect, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = c.withEngine(func(engine *client.Client) error {
		options := client.DistributionInspectOptions{EncodedRegistryAuth: login.Encode(reference.Domain(image))}
		r, err := engine.DistributionInspect(ctx, reference.TagNameOnly(image).String(), options)
		if err != nil {
			return err
		}
		out = r.DistributionInspect
		return out.Descriptor.Digest.Validate()
	})
	return out, err
}

// checkOnEngine has the engine try a login. The engine does not store it.
func (c *Client) checkOnEngine(ctx context.Context, host string, login Login) error {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	return c.withEngine(func(engine *client.Client) error {
		_, err := engine.RegistryLogin(ctx, client.RegistryLoginOptions{
			ServerAddress: ServerAddress(host),
			Username:      login.Username, Password: login.Password, IdentityToken: login.IdentityToken,
		})
		return err
	})
}

func (c *Client) withEngine(f func(*client.Client) error) error {
	engine, err := engineclient.Open(c.Engine)
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	return f(engine)
}

// moreTelling chooses between the errors of a direct request and of the engine's. The engine's wins if it
// is a new verdict of the registry, because the direct request may have reached a proxy or another server.
func moreTelling(direct, ofEngine error) (model.Kind, error) {
	if kind := kindOnEngine(ofEngine); kind != model.Internal && kind != kindOf(direct) {
		return kind, ofEngine
	}
	return kindOf(direct), direct
}

// kindOnEngine is kindOf for a request through the engine, which reports some refusals with status 500.
func kindOnEngine(err error) model.Kind {
	switch text := strings.ToLower(err.Error()); {
	case strings.Contains(text, "denied by plugin"): // the engine's refusal, not the registry's
		return model.Internal
	case cerrdefs.IsNotFound(err):
		return model.NotFound
	case cerrdefs.IsUnauthorized(err), cerrdefs.IsPermissionDenied(err),
		strings.Contains(text, "unauthorized"), strings.Contains(text, "no basic auth credentials"):
		return model.Denied
	}
	return model.Internal
}
