package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/imagechoice"
	"skep/internal/stack/specdiff"
	"skep/internal/volumes/claims"
)

// The values of --resolve-image.
const (
	resolveAlways   = "always"
	resolveRequired = "required"
	resolveChanged  = "changed"
	resolveNever    = "never"
)

// imageMode returns what the flags ask for.
func (f *stackFlags) imageMode() imagechoice.Mode {
	switch {
	case f.onlyMissing:
		return imagechoice.KeepDespitePolicy
	case f.keepTags:
		return imagechoice.Keep
	case f.everyday && f.resolveImage == resolveNever:
		return imagechoice.PullNever
	case f.everyday:
		return imagechoice.PullAlways
	case f.resolveImage == resolveChanged:
		return imagechoice.NewestIfChanged
	case f.resolveImage == resolveNever:
		return imagechoice.Unresolved
	}
	return imagechoice.Newest
}

// prepareImages sets the image, platforms and credentials of each service. It gathers the facts, and package imagechoice
// decides. For the same image, the result is that of docker stack deploy, so that switching between the two replaces no task.
func (a *app) prepareImages(ctx context.Context, r *stackRequest, current map[string]*api.ServiceSpec) error {
	if err := a.buildImages(ctx, r, current); err != nil {
		return err
	}
	if err := r.addLogins(); err != nil {
		return err
	}
	facts := r.imageFacts(current)
	if err := r.readImageHistory(ctx, facts); err != nil {
		return err
	}
	lookups, err := a.askRegistries(ctx, r, facts)
	if err != nil {
		return err
	}
	if len(uncheckedTags(lookups)) > 0 && r.flags.resolveImage == resolveRequired {
		return r.adviseBuild(r.errUncheckedTags(lookups))
	}
	if err := a.checkLocalBuilds(ctx, r, facts); err != nil {
		return err
	}
	if err := r.compareImages(ctx, facts); err != nil {
		return err
	}
	choices, err := facts.Choose()
	if err != nil {
		return err
	}
	r.images = choices
	for _, c := range choices {
		spec := r.specOf(c.Service)
		spec.Task.GetContainer().Image = c.Image
		if len(c.Platforms) > 0 {
			orNew(&spec.Task.Placement).Platforms = c.Platforms
		}
	}
	a.explainImages(r, facts, lookups)
	return nil
}

// pinReplacedTags gives a digest to each service that is deployed without one, if the plan replaces its tasks anyway.
// It reports whether it has changed a spec.
func (r *stackRequest) pinReplacedTags(plan *skep.StackPlan) (changed bool) {
	changesTasks := func(f *skep.FieldChange) bool {
		return specdiff.SectionOf(f.Path) == specdiff.SectionTask
	}
	for i, c := range r.images {
		replaces := func(change *skep.StackChange) bool {
			return change.Kind == "service" && change.Name == c.Service && slices.ContainsFunc(change.Fields, changesTasks)
		}
		if c.Running != "" && slices.ContainsFunc(plan.GetChanges(), replaces) {
			r.specOf(c.Service).Task.GetContainer().Image = c.Running
			r.images[i].Image, changed = c.Running, true
		}
	}
	return changed
}

// keptImageOf returns what the leader needs to keep the image of a service, or nil.
func (r *stackRequest) keptImageOf(service string) *skep.KeptImage {
	for _, c := range r.images {
		if c.Service == service {
			return c.Kept
		}
	}
	return nil
}

// specOf returns the spec of a service that r has.
func (r *stackRequest) specOf(name string) *api.ServiceSpec {
	return r.Services[slices.IndexFunc(r.Services, func(s compose.Service) bool { return s.Spec.Annotations.Name == name })].Spec
}

// imageFacts returns what the files, the flags and the deployed specs say. It gives each image its usual form.
func (r *stackRequest) imageFacts(deployed map[string]*api.ServiceSpec) *imagechoice.Facts {
	facts := &imagechoice.Facts{
		Stack: r.Name, Mode: r.flags.imageMode(), Idle: r.flags.idle, Deployed: deployed, Lookups: map[string]imagechoice.Lookup{},
		Declared: slices.Clone(r.Inactive),
	}
	for _, s := range r.Services {
		name, c := s.Spec.Annotations.Name, s.Spec.GetTask().GetContainer()
		facts.Declared = append(facts.Declared, name)
		image, err := reference.ParseNormalizedNamed(c.GetImage())
		if err != nil || r.built[name] { // a process has no image, and the manager reports an invalid one
			continue
		}
		c.Image = reference.FamiliarString(reference.TagNameOnly(image))
		buildsImage := func(other compose.Service) bool {
			return other.Buildable && sameImage(other.Spec.Annotations.Labels[compose.ImageLabel], c.Image)
		}
		facts.Services = append(facts.Services, imagechoice.Service{
			Spec: s.Spec, Policy: pullPolicyOf(s),
			Named: slices.Contains(r.Targets, name), Buildable: slices.ContainsFunc(r.Services, buildsImage),
		})
	}
	return facts
}

func pullPolicyOf(s compose.Service) (policy imagechoice.Policy) {
	switch {
	case s.PullsImage:
		return imagechoice.Always
	case s.NeverPulls:
		return imagechoice.Never
	case s.KeepsImage:
		return imagechoice.Missing
	}
	return policy
}

// readImageHistory adds what the nodes know to the facts, if a service may keep an image that has run before.
func (r *stackRequest) readImageHistory(ctx context.Context, facts *imagechoice.Facts) (err error) {
	request := facts.HistoryRequest()
	if request == nil {
		return nil
	}
	if facts.Nodes, err = r.facts.nodes(); err != nil {
		return err
	}
	conn := retryingConn{r.conn.grpc, r.conn.notices}
	if facts.History, err = skep.NewImageHistoryClient(conn).GetImageHistory(ctx, request); !isUnimplemented(err) {
		return err
	}
	// Docker's leader has no history, but any of Skep's managers knows the images that Compose has run.
	listed, err := skep.NewPreparationsClient(conn).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: facts.Stack})
	facts.History = &skep.GetImageHistoryResponse{}
	for _, p := range listed.GetPredecessors() {
		facts.History.Uses = append(facts.History.Uses, claims.UseOf(p))
	}
	return err
}

// askRegistries answers the questions of the facts, and returns the lookups by image.
func (a *app) askRegistries(ctx context.Context, r *stackRequest, facts *imagechoice.Facts) (map[string]*imageLookup, error) {
	all := map[string]*imageLookup{}
	for questions := facts.Questions(); len(questions) > 0; questions = facts.Questions() {
		lookups := map[string]*imageLookup{}
		for _, q := range questions {
			login := r.specOf(q.Service).Task.GetContainer().GetPullOptions().GetRegistryAuth()
			lookups[q.Image] = &imageLookup{login: login, knownDigest: q.KnownDigest}
		}
		lookUpImages(ctx, skep.NewRegistriesClient(a.conn.grpc), lookups)
		for image, l := range lookups {
			all[image] = l
			facts.Lookups[image] = imagechoice.Lookup{Image: l.pinned, Platforms: l.platforms, Denied: l.denied, Missing: l.missing}
		}
	}
	return all, ctx.Err()
}

// compareImages adds to the facts for which platforms each tag that has moved still has the deployed image. Without an answer,
// the image counts as new.
func (r *stackRequest) compareImages(ctx context.Context, facts *imagechoice.Facts) (err error) {
	comparisons := facts.Comparisons()
	if len(comparisons) == 0 {
		return nil
	}
	if facts.Nodes, err = r.facts.nodes(); err != nil {
		return err
	}
	facts.Unchanged = map[imagechoice.Comparison][]string{}
	for c, service := range comparisons {
		_, newest, _ := strings.Cut(c.Newest, "@")
		found, _ := skep.NewRegistriesClient(r.conn.grpc).ResolveImage(ctx, &skep.ResolveImageRequest{
			Image: c.Newest, KnownDigest: newest, CompareWith: c.Deployed,
			RegistryAuth: r.specOf(service).Task.GetContainer().GetPullOptions().GetRegistryAuth(),
		})
		facts.Unchanged[c] = found.GetUnchangedPlatforms()
	}
	return ctx.Err()
}

// errUncheckedTags is the error of a command that needs the registry for every tag.
func (r *stackRequest) errUncheckedTags(lookups map[string]*imageLookup) error {
	reason := "--resolve-image is required"
	if r.flags.everyday {
		reason = "--pull always needs the registry"
	}
	failures := strings.Join(append(lookupFailures(lookups), loginAdvice(lookups)...), "\n")
	return fmt.Errorf("%s\nNothing was changed, because %s%s", failures, reason, r.adviceToPullOthers(lookups))
}

// adviceToPullOthers returns the sentence that says how up can go on without the failed lookups.
func (r *stackRequest) adviceToPullOthers(lookups map[string]*imageLookup) string {
	var keys []string
	for _, s := range r.Services {
		name, lookup := s.Spec.Annotations.Name, lookups[s.Spec.Task.GetContainer().GetImage()]
		keepsImage := s.KeepsImage && !slices.Contains(r.Targets, name)
		if lookup != nil && lookup.err == nil && !keepsImage {
			keys = append(keys, serviceKey(r.Name, name))
		}
	}
	if !r.flags.everyday {
		return ""
	}
	if len(keys) == 0 {
		return ". To deploy without new images, leave that flag out"
	}
	return ". To update the other images, run the command with '--no-deps " + strings.Join(keys, " ") + "'"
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
