package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/state"
	"skep/internal/workload/converge"
)

// The values of --resolve-image.
const (
	resolveAlways   = "always"
	resolveRequired = "required"
	resolveChanged  = "changed"
	resolveNever    = "never"
)

// prepareImages sets the image, platforms and credentials of each service as docker stack deploy
// does, so that switching between the two replaces no task. Unlike Docker, it keeps the current
// digest if the registry is unreachable.
func (a *app) prepareImages(ctx context.Context, r *stackRequest, current map[string]*api.ServiceSpec) error {
	if err := a.buildImages(ctx, r, current); err != nil {
		return err
	}
	if err := r.addLogins(); err != nil {
		return err
	}
	lookups := map[string]*imageLookup{} // by image
	byService := map[string]*imageLookup{}
	for _, s := range r.Services {
		c, old := s.Spec.GetTask().GetContainer(), current[s.Spec.Annotations.Name]
		name, err := reference.ParseNormalizedNamed(c.GetImage())
		if err != nil || r.built[s.Spec.Annotations.Name] { // a process has no image, and the manager reports an invalid one
			continue
		}
		c.Image = reference.FamiliarString(reference.TagNameOnly(name))
		kept := s.KeepsImage && sameImageLabel(old, s.Spec) && !r.flags.idle
		if pullsAlways := r.flags.everyday && r.flags.resolveImage == resolveRequired; kept && pullsAlways {
			if kept = !slices.Contains(r.Targets, s.Spec.Annotations.Name); kept {
				a.note("service " + s.Spec.Annotations.Name + " keeps its image because of its pull_policy, unless the command names it")
			}
		}
		if kept || !r.queries(old, s.Spec) {
			continue
		}
		known := deployedDigest(old, c.Image)
		if lookups[c.Image] == nil {
			lookups[c.Image] = &imageLookup{login: c.GetPullOptions().GetRegistryAuth(), knownDigest: known}
		} else if lookups[c.Image].knownDigest != known {
			lookups[c.Image].knownDigest = ""
		}
		byService[s.Spec.Annotations.Name] = lookups[c.Image]
	}
	lookUpImages(ctx, skep.NewRegistriesClient(a.conn.grpc), lookups)
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(uncheckedTags(lookups)) > 0 && r.flags.resolveImage == resolveRequired {
		reason := "--resolve-image is required"
		if r.flags.everyday {
			reason = "--pull always needs the registry"
		}
		return fmt.Errorf("%s\nNothing was changed, because %s", strings.Join(append(lookupFailures(lookups), loginAdvice(lookups)...), "\n"), reason)
	}
	if err := a.checkLocalBuilds(ctx, r, current, byService); err != nil {
		return err
	}
	if err := a.readComposeImages(ctx, r, current); err != nil {
		return err
	}
	if r.flags.keepTags {
		a.keepUnchangedTags(r, current, byService, lookups)
	}
	if err := a.keepComposeImages(ctx, r, current, byService, lookups); err != nil {
		return err
	}
	r.uncheckedTags = uncheckedTags(lookups)
	a.warn(lookupWarnings(lookups)...)
	for _, s := range r.Services {
		if name := s.Spec.Annotations.Name; s.Spec.GetTask().GetContainer() != nil && !r.built[name] {
			a.warn(scheduleWarnings(s.Spec, byService[name])...)
			setImage(s.Spec, current[name], byService[name])
		}
	}
	return nil
}

// scheduleWarnings warns about a scheduled job whose image the registry denies. A deploy starts no run, so
// nothing else would show the mistake before the first one fails. lookup may be nil.
func scheduleWarnings(spec *api.ServiceSpec, lookup *imageLookup) []string {
	if !state.Scheduled(spec) || lookup == nil || !lookup.denied {
		return nil
	}
	return []string{fmt.Sprintf("scheduled job %s: the registry denies %s, so its runs will fail on a node that lacks the image; "+
		"correct the tag or the login, and try it with 'swarmctl job run %[1]s'", spec.Annotations.Name, spec.Task.GetContainer().GetImage())}
}

// addLogins gives each service the user's login for its image, if the flags ask for that.
func (r *stackRequest) addLogins() (err error) {
	logins := map[string]string{} // by image, because a credential helper is slow
	for _, s := range r.Services {
		c := s.Spec.GetTask().GetContainer()
		if c == nil || !r.flags.sendLogin {
			continue
		}
		if _, known := logins[c.Image]; !known {
			if logins[c.Image], err = registryAuth(c.Image); err != nil {
				return fmt.Errorf("%s: %w", r.source("service", s.Spec.Annotations.Name), err)
			}
		}
		if login := logins[c.Image]; login != "" {
			c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: login}
		}
	}
	return nil
}

// queries reports whether the image of spec is looked up. old may be nil.
func (r *stackRequest) queries(old, spec *api.ServiceSpec) bool {
	if r.flags.resolveImage == resolveChanged {
		return !sameImageLabel(old, spec)
	}
	return r.flags.resolveImage != resolveNever
}

// deployedDigest returns the digest to which old pins image, or "".
func deployedDigest(old *api.ServiceSpec, image string) string {
	oldImage := old.GetTask().GetContainer().GetImage()
	if name, digest, _ := strings.Cut(oldImage, "@"); name == image || oldImage == image {
		return digest
	}
	return ""
}

// uncheckedTags returns the images without a digest of their own whose lookup failed.
func uncheckedTags(lookups map[string]*imageLookup) []string {
	return slices.DeleteFunc(sortedKeys(lookups), func(image string) bool {
		return lookups[image].err == nil || strings.Contains(image, "@")
	})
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

// lookUpImages fills in the lookups, a few at a time.
func lookUpImages(ctx context.Context, manager skep.RegistriesClient, lookups map[string]*imageLookup) {
	const concurrency = 8
	slots := make(chan struct{}, concurrency)
	var running sync.WaitGroup
	for image, lookup := range lookups {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			lookup.run(ctx, manager, image)
		})
	}
	running.Wait()
}

// loginAdvice returns a line for each registry that has refused a lookup.
func loginAdvice(lookups map[string]*imageLookup) (lines []string) {
	for _, image := range sortedKeys(lookups) {
		if !lookups[image].denied {
			continue
		}
		if advice := converge.LoginAdvice(image, lookups[image].err.Error()); advice != "" && !slices.Contains(lines, advice) {
			lines = append(lines, advice)
		}
	}
	return lines
}
