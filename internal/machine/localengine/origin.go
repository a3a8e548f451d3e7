package localengine

import (
	"context"
	"net/url"
	"slices"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client/pkg/versions"
)

// identityVersion is the first API version in which the containerd image store reports where an image
// came from. That store lists a digest even for a local build.
const identityVersion = "1.53"

const unknownOriginWarning = "its Docker Engine cannot tell pulled images from local builds, so all are kept: " +
	"upgrade it to 29.2 or later"

func usesContainerdStore(info system.Info) bool {
	return slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
}

// reportsIdentity reports whether the engine and its client have identityVersion.
func (e *Engine) reportsIdentity(ctx context.Context) bool {
	return versions.GreaterThanOrEqualTo(e.client.Current(ctx).ClientVersion(), identityVersion)
}

// pullSources returns the repositories that the containerd image store has pulled an image from or
// pushed it to. It returns none if the engine does not say, which keeps the image.
func (e *Engine) pullSources(ctx context.Context, id string) []string {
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

// fromRegistry reports whether an image is known to be in each repository that names it. Any other name
// was given on this machine, and could not be pulled again.
func (s stock) fromRegistry(i image.Summary) bool {
	var named, sources []string
	for _, name := range namesOf(i) {
		parsed, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return false
		}
		if s.containerdStore {
			named = append(named, withoutPort(parsed))
			continue
		}
		named = append(named, parsed.Name())
		if _, hasDigest := parsed.(reference.Digested); hasDigest {
			sources = append(sources, parsed.Name())
		}
	}
	if s.containerdStore { // there, an image has no name once its tag has moved on
		sources = s.pullSources[i.ID]
	}
	isLocal := func(repository string) bool { return !slices.Contains(sources, repository) }
	return len(sources) > 0 && !slices.ContainsFunc(named, isLocal)
}

// withoutPort returns a repository as pullSources does: containerd does not record a registry's port.
func withoutPort(name reference.Named) string {
	host := (&url.URL{Host: reference.Domain(name)}).Hostname()
	if parsed, err := reference.ParseNormalizedNamed(host + "/" + reference.Path(name)); err == nil {
		return parsed.Name()
	}
	return name.Name()
}
