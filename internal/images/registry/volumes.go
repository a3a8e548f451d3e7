package registry

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"

	"skep/api/skep"
	"skep/internal/images/imageconfig"
	"skep/model"
)

// volumesTimeout covers the download of an image's layers.
const volumesTimeout = time.Minute

// Volumes returns the paths that an image declares with VOLUME, and the fingerprints of the examined paths. It downloads
// layers only for those. The error has the kinds of [Client.Inspect].
func (c *Client) Volumes(ctx context.Context, image reference.Canonical, login Login, examined []string,
) (volumes *skep.ImageVolumes, err error) {
	read := func(ctx context.Context, r *remote.Registry) error {
		repo, err := r.Repository(ctx, reference.Path(image))
		if err == nil {
			volumes, err = readVolumes(ctx, repo, image.Digest().String(), examined)
		}
		return err
	}
	settings, host := c.settings(ctx), reference.Domain(image)
	for _, mirror := range settings.mirrors(ctx, host) {
		if c.call(ctx, mirror, volumesTimeout, Login{}, read) == nil {
			return volumes, nil
		}
	}
	if err := c.call(ctx, settings.endpoint(ctx, host), volumesTimeout, login, read); err != nil {
		return nil, model.Errorf(kindOf(err), "read image %s: %w", reference.FamiliarString(image), err)
	}
	return volumes, nil
}

func readVolumes(ctx context.Context, repo orasregistry.Repository, digest string, examined []string) (*skep.ImageVolumes, error) {
	manifest, err := linuxManifest(ctx, repo, digest)
	if err != nil {
		return nil, err
	}
	body, err := fetchBlob(ctx, repo, manifest.Config)
	if err != nil {
		return nil, err
	}
	image, err := decode[struct{ Config imageconfig.Config }](body, manifest.Config)
	if err != nil {
		return nil, err
	}
	open := func(i int) (io.ReadCloser, error) { return fetchBlob(ctx, repo, manifest.Layers[i]) }
	volumes := imageconfig.Volumes(image.Config)
	if volumes.Fingerprints, err = imageconfig.Fingerprints(examined, len(manifest.Layers), open); err != nil {
		return nil, err
	}
	return volumes, nil
}

// linuxManifest returns the manifest with a digest or, if that is an index, its first one for Linux.
func linuxManifest(ctx context.Context, repo orasregistry.Repository, digest string) (ocispec.Manifest, error) {
	type document struct {
		ocispec.Manifest
		Manifests []ocispec.Descriptor
	}
	fetch := func(digest string) (document, error) {
		descriptor, body, err := repo.FetchReference(ctx, digest)
		if err != nil {
			return document{}, err
		}
		return decode[document](body, descriptor)
	}
	root, err := fetch(digest)
	if err != nil || len(root.Manifests) == 0 {
		return root.Manifest, err
	}
	for _, m := range root.Manifests {
		if m.Platform != nil && m.Platform.OS == "linux" && m.Digest.Validate() == nil {
			variant, err := fetch(m.Digest.String())
			return variant.Manifest, err
		}
	}
	return ocispec.Manifest{}, errors.New("it has no manifest for Linux")
}

func fetchBlob(ctx context.Context, repo orasregistry.Repository, d ocispec.Descriptor) (io.ReadCloser, error) {
	if err := d.Digest.Validate(); err != nil {
		return nil, err
	}
	return repo.Blobs().Fetch(ctx, d)
}
