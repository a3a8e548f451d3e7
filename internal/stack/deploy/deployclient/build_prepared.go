package deployclient

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
)

// The first deploy of a service uses the image that up --prepare has built, because a project that comes from Compose
// is down meanwhile. Later deploys always build.

// buildOrReuse returns the image of a build for one platform.
func (r *buildRun) buildOrReuse(ctx context.Context, b build, platform string) (*shippedclient.Image, error) {
	preparation := shippedclient.Preparation{Build: b.Build, Platform: platform, Data: dataPaths(r.stack.Services, r.needed, b.Context)}
	if !r.mayUse(preparation, b.users) {
		return r.build(ctx, b.Build, platform)
	}
	if r.purpose == ToPrepare {
		return r.buildAndRecord(ctx, preparation)
	}
	image, err := preparation.Image(ctx)
	if errors.Is(err, shippedclient.ErrSourcesChanged) {
		r.noteStalePreparation(b.Build, err)
	}
	if err != nil {
		return r.build(ctx, b.Build, platform)
	}
	fmt.Fprintf(r.Progress, "Using the image of %s for %s that 'swarmctl up --prepare' has built\n", b.Service, platform)
	r.noteIgnoredChanges(preparation)
	return image, shippedclient.SetComposeTags(ctx, b.Build, image) // which --prepare has left alone
}

func (r *buildRun) buildAndRecord(ctx context.Context, preparation shippedclient.Preparation) (*shippedclient.Image, error) {
	fingerprint := preparation.Fingerprint(ctx)
	image, err := r.build(ctx, preparation.Build, preparation.Platform)
	if err != nil {
		return nil, err
	}
	if err := preparation.Record(ctx, fingerprint, image); err != nil {
		r.warnOfUnrecordedBuild(preparation.Build, err)
	}
	return image, nil
}

// mayUse reports whether the command records or reuses the preparation of a build for some services.
func (r *buildRun) mayUse(p shippedclient.Preparation, users []compose.Service) bool {
	mustBuild := r.asksForBuilds() || r.hasBuilt // an image just built may be the base of this one
	if mustBuild && r.purpose != ToPrepare {
		return false
	}
	return p.Reusable() && !slices.ContainsFunc(users, r.isDeployed)
}

// dataPaths returns the sources of the writable bind mounts that may be data to a build of a context. One that only some
// of the services built from the context mount is left out: the others may run their image's copy of it.
func dataPaths(services []compose.Service, builds []build, buildContext string) (paths []string) {
	var built []compose.Service
	for _, b := range builds {
		if b.Context == buildContext {
			built = append(built, b.users...)
		}
	}
	for _, s := range services {
		for _, path := range writablePaths(s) {
			mounts := func(s compose.Service) bool { return slices.Contains(writablePaths(s), path) }
			lacks := func(s compose.Service) bool { return !mounts(s) }
			mayBeCode := slices.ContainsFunc(built, mounts) && slices.ContainsFunc(built, lacks)
			if !mayBeCode {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// writablePaths returns the sources of the bind mounts to which a service can write.
func writablePaths(s compose.Service) (paths []string) {
	for _, m := range lookup.MountsOf(s.Spec.GetTask()) {
		if m.Type == api.Mount_BIND && !m.Readonly {
			paths = append(paths, m.Source)
		}
	}
	return paths
}
