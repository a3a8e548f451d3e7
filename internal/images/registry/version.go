package registry

import (
	"context"
	"regexp"

	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"

	"skep/model"
)

// plainVersion is what a message may quote of a label, which the publisher controls.
var plainVersion = regexp.MustCompile(`^[\w.+-]{1,64}$`)

// Version returns the label org.opencontainers.image.version of an image, or "". Docker Hub counts that as a pull.
func (c *Client) Version(ctx context.Context, image reference.Canonical, login Login) (version string, err error) {
	read := func(ctx context.Context, r *remote.Registry) error {
		repo, err := r.Repository(ctx, reference.Path(image))
		if err == nil {
			version, err = readVersion(ctx, repo, image.Digest().String())
		}
		return err
	}
	settings, host := c.settings(ctx), reference.Domain(image)
	for _, mirror := range settings.mirrors(ctx, host) {
		if c.call(ctx, mirror, mirrorTimeout, Login{}, read) == nil {
			return version, nil
		}
	}
	if err := c.call(ctx, settings.endpoint(ctx, host), timeout, login, read); err != nil {
		return "", model.Errorf(kindOf(err), "read image %s: %w", reference.FamiliarString(image), err)
	}
	return version, nil
}

func readVersion(ctx context.Context, repo orasregistry.Repository, digest string) (string, error) {
	manifest, err := linuxManifest(ctx, repo, digest)
	if err != nil {
		return "", err
	}
	body, err := fetchBlob(ctx, repo, manifest.Config)
	if err != nil {
		return "", err
	}
	image, err := decode[struct{ Config ocispec.ImageConfig }](body, manifest.Config)
	if err != nil {
		return "", err
	}
	return plainVersion.FindString(image.Config.Labels[ocispec.AnnotationVersion]), nil
}
