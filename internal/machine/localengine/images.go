package localengine

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client/pkg/versions"
)

// IdentityVersion is the first API version in which the containerd image store reports where an image
// came from. That store lists a digest even for a local build.
const IdentityVersion = "1.53"

// UsesContainerdStore reports whether an engine keeps its images in containerd.
func UsesContainerdStore(info system.Info) bool {
	return slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
}

// ReportsIdentity reports whether the engine and its client have IdentityVersion.
func (e *Engine) ReportsIdentity(ctx context.Context) bool {
	return versions.GreaterThanOrEqualTo(e.client.Current(ctx).ClientVersion(), IdentityVersion)
}

// PullSources returns the repositories that the containerd image store has pulled an image from or
// pushed it to. It returns none if the engine does not say, which keeps the image.
func (e *Engine) PullSources(ctx context.Context, id string) []string {
	r, err := e.client.Current(ctx).ImageInspect(ctx, id)
	if err != nil || r.Identity == nil {
		return nil
	}
	var repositories []string
	for _, pull := range r.Identity.Pull {
		repositories = append(repositories, pull.Repository)
	}
	return repositories
}

// WithoutPort returns a repository as PullSources does: containerd does not record a registry's port.
func WithoutPort(name reference.Named) string {
	host := (&url.URL{Host: reference.Domain(name)}).Hostname()
	if parsed, err := reference.ParseNormalizedNamed(host + "/" + reference.Path(name)); err == nil {
		return parsed.Name()
	}
	return name.Name()
}

// NamesOf returns the tags of an image, and then its references by digest.
func NamesOf(i image.Summary) []string {
	return slices.DeleteFunc(slices.Concat(i.RepoTags, i.RepoDigests), func(name string) bool {
		return strings.HasPrefix(name, "<none>") // before API 1.43
	})
}

// PulledDigests returns the usual form of the tag that image names, and the digests of its repository. Both are empty if
// image has a digest itself, or was not pulled from that repository.
func PulledDigests(image string, repoDigests []string) (tag string, digests []string) {
	name, err := reference.ParseNormalizedNamed(image)
	if _, isPinned := name.(reference.Digested); err != nil || isPinned {
		return "", nil
	}
	for _, text := range repoDigests {
		pulled, err := reference.ParseNormalizedNamed(text)
		if digested, ok := pulled.(reference.Digested); err == nil && ok && pulled.Name() == name.Name() {
			tag, digests = reference.FamiliarString(reference.TagNameOnly(name)), append(digests, digested.Digest().String())
		}
	}
	return tag, digests
}

// ImageCheck returns the health check of an image. It is empty if the image has none, or cannot be inspected.
func (e *Engine) ImageCheck(ctx context.Context, imageID string) container.HealthConfig {
	image, err := e.Docker(ctx).ImageInspect(ctx, imageID)
	if err != nil || image.Config == nil || image.Config.Healthcheck == nil {
		return container.HealthConfig{}
	}
	return *image.Config.Healthcheck
}
