package localengine

import (
	"bytes"
	"context"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api/skep"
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

// PullSources is [PullSourcesOf] for the image with an ID. It returns none if the engine does not answer, which keeps the image.
func (e *Engine) PullSources(ctx context.Context, id string) []string {
	r, err := e.client.Current(ctx).ImageInspect(ctx, id)
	if err != nil {
		return nil
	}
	return PullSourcesOf(r)
}

// PullSourcesOf returns the repositories that the containerd image store has pulled an image from or pushed it to.
// Before IdentityVersion, only a pull by digest shows: the store lists that reference as a tag, which no build can have.
func PullSourcesOf(r client.ImageInspectResult) (repositories []string) {
	if r.Identity != nil {
		for _, pull := range r.Identity.Pull {
			repositories = append(repositories, pull.Repository)
		}
	}
	for _, tag := range r.RepoTags {
		name, _ := reference.ParseNormalizedNamed(tag)
		if _, hasDigest := name.(reference.Digested); hasDigest {
			repositories = append(repositories, WithoutPort(name))
		}
	}
	return repositories
}

// ReadImage writes the archive of an image, or the engine's description of it.
func (e *Engine) ReadImage(ctx context.Context, r *skep.ReadNodeImageRequest, w io.Writer) error {
	if r.GetDescribe() {
		var description bytes.Buffer
		if _, err := e.Docker(ctx).ImageInspect(ctx, r.GetImageId(), client.ImageInspectWithRawResponse(&description)); err != nil {
			return err
		}
		_, err := description.WriteTo(w)
		return err
	}
	archive, err := e.Docker(ctx).ImageSave(ctx, []string{r.GetImageId()})
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = io.Copy(w, archive)
	return err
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
