package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/distribution/reference"

	"skep/api"
	"skep/internal/stack/compose"
)

// The values of --resolve-image.
const (
	resolveAlways  = "always"
	resolveChanged = "changed"
	resolveNever   = "never"
)

// imageLookup is the result of querying a registry for an image.
type imageLookup struct {
	pinned    string
	platforms []*api.Platform
	err       error
}

// prepareImages sets the image, platforms and credentials of each service as docker stack deploy
// does, so that switching between the two replaces no task. Unlike Docker, it keeps the current
// digest if the registry is unreachable.
func (a *app) prepareImages(ctx context.Context, r *stackRequest) error {
	deployed, err := stackServices(ctx, r.control, r.Name)
	if err != nil {
		return err
	}
	current := map[string]*api.ServiceSpec{}
	for _, s := range deployed {
		current[serviceName(s)] = s.Spec
	}
	queries := func(spec *api.ServiceSpec) bool {
		return r.flags.resolveImage == resolveAlways || r.flags.resolveImage == resolveChanged && !sameImageLabel(current[spec.Annotations.Name], spec)
	}
	lookups := map[string]*imageLookup{}
	for _, s := range r.Services {
		if c := s.Spec.GetTask().GetContainer(); c != nil {
			if name, err := reference.ParseNormalizedNamed(c.Image); err == nil { // the manager reports an invalid one
				if c.Image = reference.FamiliarString(reference.TagNameOnly(name)); queries(s.Spec) {
					lookups[c.Image] = &imageLookup{}
				}
			}
		}
	}
	lookUpImages(ctx, lookups, r.flags.sendLogin)
	if err := ctx.Err(); err != nil {
		return err
	}
	a.warn(lookupWarnings(lookups)...)
	logins := map[string]string{} // by image, because a credential helper is slow
	for _, s := range r.Services {
		c, old := s.Spec.GetTask().GetContainer(), current[s.Spec.Annotations.Name]
		if c == nil {
			continue
		}
		if _, known := logins[c.Image]; r.flags.sendLogin && !known {
			if logins[c.Image], err = registryAuth(c.Image); err != nil {
				return fmt.Errorf("%s: %w", s.Source, err)
			}
		}
		if login := logins[c.Image]; login != "" {
			c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: login}
		}
		lookup := lookups[c.Image]
		if !queries(s.Spec) {
			lookup = nil
		}
		setImage(s.Spec, old, lookup)
	}
	return nil
}

func sameImageLabel(old, spec *api.ServiceSpec) bool {
	return old.GetTask().GetContainer() != nil && old.GetAnnotations().GetLabels()[compose.ImageLabel] == spec.Annotations.Labels[compose.ImageLabel]
}

// setImage chooses the image and platforms of spec. old and lookup may be nil.
func setImage(spec, old *api.ServiceSpec, lookup *imageLookup) {
	c, oldImage := spec.Task.GetContainer(), old.GetTask().GetContainer().GetImage()
	var platforms []*api.Platform
	switch {
	case lookup != nil && lookup.err == nil:
		c.Image, platforms = lookup.pinned, lookup.platforms
	case lookup == nil && sameImageLabel(old, spec), strings.HasPrefix(oldImage, c.Image+"@"):
		c.Image = oldImage
	}
	if c.Image == oldImage { // versions of Docker list the same platforms differently
		platforms = old.GetTask().GetPlacement().GetPlatforms()
	}
	if len(platforms) > 0 {
		orNew(&spec.Task.Placement).Platforms = platforms
	}
}

// lookUpImages fills in the lookups, a few at a time. Like Docker, it uses the user's login only if
// the nodes get it too.
func lookUpImages(ctx context.Context, lookups map[string]*imageLookup, useLogin bool) {
	const concurrency = 8
	slots := make(chan struct{}, concurrency)
	var running sync.WaitGroup
	for image, lookup := range lookups {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			c := &api.ContainerSpec{Image: image}
			lookup.platforms, lookup.err = pinImage(ctx, c, useLogin)
			lookup.pinned = c.Image
		})
	}
	running.Wait()
}
