package registry

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	orasregistry "oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"

	"skep/api"
	"skep/model"
)

// An image gets a new index whenever any of its platforms is rebuilt. This file tells whether that matters to a service.

const dockerIndexType = "application/vnd.docker.distribution.manifest.list.v2+json"

// SameOnNodes reports whether every node that meets the constraints of a placement has one of some unchanged platforms.
// It is false if there is no such node.
func SameOnNodes(unchanged []string, nodes []*api.Node, placement *api.Placement) bool {
	found := false
	for _, n := range nodes {
		if !model.MeetsConstraints(n, placement) {
			continue
		}
		p := n.GetDescription().GetPlatform()
		if !slices.Contains(unchanged, platformName(p.GetOs(), p.GetArchitecture())) {
			return false
		}
		found = true
	}
	return found
}

// platformName has no variant, because a node does not report which one its engine pulls.
func platformName(system, architecture string) string {
	architecture = model.Architecture(architecture)
	if strings.HasPrefix(architecture, "armv") { // a kernel's name, such as armv7l
		architecture = "arm"
	}
	return strings.ToLower(system) + "/" + architecture
}

// UnchangedPlatforms returns the sorted platforms, as in "linux/amd64", for which two indexes of a repository have the same
// manifests. It is an error if the registry lacks either. Docker Hub counts the download of an index as a pull, so the
// client remembers each.
func (c *Client) UnchangedPlatforms(ctx context.Context, repository reference.Named, login Login, digests [2]string,
) (unchanged []string, err error) {
	compare := func(ctx context.Context, r *remote.Registry) error {
		repo, err := r.Repository(ctx, reference.Path(repository))
		if err == nil {
			unchanged, err = c.compareIndexes(ctx, repo, digests)
		}
		return err
	}
	settings, host := c.settings(ctx), reference.Domain(repository)
	for _, mirror := range settings.mirrors(ctx, host) {
		if c.call(ctx, mirror, mirrorTimeout, Login{}, compare) == nil {
			return unchanged, nil
		}
	}
	if err := c.call(ctx, settings.endpoint(ctx, host), timeout, login, compare); err != nil {
		return nil, model.Errorf(kindOf(err), "compare the images of %s: %w", reference.FamiliarName(repository), err)
	}
	return unchanged, nil
}

func (c *Client) compareIndexes(ctx context.Context, repo orasregistry.Repository, digests [2]string) (unchanged []string, _ error) {
	for _, digest := range digests {
		d, err := repo.Resolve(ctx, digest)
		if err != nil {
			return nil, err
		}
		if d.MediaType != ocispec.MediaTypeImageIndex && d.MediaType != dockerIndexType {
			return nil, nil
		}
	}
	var images [2]map[string][]string
	for i, digest := range digests {
		manifests, err := c.manifestsOf(ctx, repo, digest)
		if err != nil {
			return nil, err
		}
		images[i] = imagesByPlatform(manifests)
	}
	for _, platform := range slices.Sorted(maps.Keys(images[0])) {
		if slices.Equal(images[0][platform], images[1][platform]) {
			unchanged = append(unchanged, platform)
		}
	}
	return unchanged, nil
}

// imagesByPlatform returns the variants and digests of each platform. It is nil if an entry could be for any platform.
func imagesByPlatform(manifests []ocispec.Descriptor) map[string][]string {
	images := map[string][]string{}
	for _, m := range manifests {
		if m.Platform == nil || m.Digest.Validate() != nil {
			return nil
		}
		name := platformName(m.Platform.OS, m.Platform.Architecture)
		images[name] = append(images[name], m.Platform.Variant+"@"+m.Digest.String())
	}
	return images
}

func (c *Client) manifestsOf(ctx context.Context, repo orasregistry.Repository, digest string) ([]ocispec.Descriptor, error) {
	c.mu.Lock()
	manifests, remembered := c.indexes[digest]
	c.mu.Unlock()
	if remembered {
		return manifests, nil
	}
	d, body, err := repo.FetchReference(ctx, digest)
	if err != nil {
		return nil, err
	}
	index, err := decode[ocispec.Index](body, d)
	if err != nil {
		return nil, err
	}
	c.rememberIndex(d, index.Manifests)
	return index.Manifests, nil
}

func (c *Client) rememberIndex(index ocispec.Descriptor, manifests []ocispec.Descriptor) {
	var kept []ocispec.Descriptor
	for _, m := range manifests { // annotations can be large
		kept = append(kept, ocispec.Descriptor{Digest: m.Digest, Platform: m.Platform})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.indexes == nil || len(c.indexes) >= maxRemembered {
		c.indexes = map[string][]ocispec.Descriptor{}
	}
	c.indexes[index.Digest.String()] = kept
}
