package deployclient

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
)

// chosenImages has the result of package imagechoice, and what it has decided on.
type chosenImages struct {
	choices []imagechoice.Choice
	facts   *imagechoice.Facts
	// lookups has the registries' answers, by image.
	lookups map[string]*imageLookup
}

// chooseImages gathers the facts about the services that are not built, and has package imagechoice decide.
func (s imageStep) chooseImages(ctx context.Context, services []compose.Service, built map[string]builtImage) (*chosenImages, error) {
	facts := s.imageFacts(services, built)
	if err := s.readImageHistory(ctx, facts); err != nil {
		return nil, err
	}
	lookups, err := s.askRegistries(ctx, services, facts)
	if err != nil {
		return nil, err
	}
	if s.NeedsRegistry && len(uncheckedTags(lookups)) > 0 {
		return nil, s.errUncheckedTags(services, built, lookups)
	}
	if err := s.checkLocalBuilds(ctx, services, facts); err != nil {
		return nil, err
	}
	if err := s.compareImages(ctx, services, facts); err != nil {
		return nil, err
	}
	choices, err := facts.Choose()
	if err != nil {
		return nil, err
	}
	if choices, err = s.shipHandBuilt(ctx, choices); err != nil {
		return nil, err
	}
	if err := s.allowEmulation(services, choices); err != nil {
		return nil, err
	}
	return &chosenImages{choices: choices, facts: facts, lookups: lookups}, nil
}

// imageFacts returns what the files, the options and the deployed specs say. The services must have their usual tags.
func (s imageStep) imageFacts(services []compose.Service, built map[string]builtImage) *imagechoice.Facts {
	facts := &imagechoice.Facts{
		Stack: s.stack.Name, Mode: s.Mode, Idle: s.stack.idle, Declared: declaredNames(s.stack.Stack),
		Deployed: s.deployed, Lookups: map[string]imagechoice.Lookup{},
		OneShots: slices.AppendSeq(slices.Clone(s.stack.OneShots), maps.Keys(awaitedToComplete(s.stack.Services))),
	}
	for _, service := range services {
		if _, isPulled := pulledImage(service, built); !isPulled {
			continue
		}
		buildsImage := func(other compose.Service) bool {
			return other.Buildable && imagechoice.SameTag(imageInFiles(other.Spec), imageOf(service.Spec))
		}
		facts.Services = append(facts.Services, imagechoice.Service{
			Spec: service.Spec, Policy: pullPolicyOf(service),
			Named: slices.Contains(s.stack.Targets, nameOf(service)), Buildable: slices.ContainsFunc(services, buildsImage),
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

// readImageHistory adds what the nodes know to the facts, unless the user asks for every image.
func (s imageStep) readImageHistory(ctx context.Context, facts *imagechoice.Facts) (err error) {
	request := facts.HistoryRequest()
	if request == nil {
		return nil
	}
	if facts.Nodes, err = s.stack.Swarm.Nodes(); err != nil {
		return err
	}
	facts.History, err = skep.NewImageHistoryClient(s.Retrying).GetImageHistory(ctx, request)
	if !isUnimplemented(err) {
		return err
	}
	// Docker's leader has no history, but any of Skep's managers knows the images that Compose has run.
	listed, err := skep.NewPreparationsClient(s.Retrying).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: facts.Stack})
	if err != nil {
		return err
	}
	facts.History = &skep.GetImageHistoryResponse{}
	for _, p := range listed.GetPredecessors() {
		facts.History.Uses = append(facts.History.Uses, claims.UseOf(p))
	}
	return nil
}

// askRegistries answers the questions of the facts, and returns the lookups by image.
func (s imageStep) askRegistries(ctx context.Context, services []compose.Service, facts *imagechoice.Facts) (map[string]*imageLookup, error) {
	all := map[string]*imageLookup{}
	for questions := facts.Questions(); len(questions) > 0; questions = facts.Questions() {
		lookups := map[string]*imageLookup{}
		for _, q := range questions {
			lookups[q.Image] = &imageLookup{login: loginOf(specOf(services, q.Service)), knownDigest: q.KnownDigest}
		}
		lookUpImages(ctx, skep.NewRegistriesClient(s.Conn), lookups)
		for image, l := range lookups {
			all[image] = l
			facts.Lookups[image] = imagechoice.Lookup{Image: l.pinned, Platforms: l.platforms, Denied: l.denied, Missing: l.missing}
		}
	}
	return all, ctx.Err()
}

// compareImages adds to the facts for which platforms each tag that has moved still has the deployed image. Without an answer,
// the image counts as new.
func (s imageStep) compareImages(ctx context.Context, services []compose.Service, facts *imagechoice.Facts) (err error) {
	comparisons := facts.Comparisons()
	if len(comparisons) == 0 {
		return nil
	}
	if facts.Nodes, err = s.stack.Swarm.Nodes(); err != nil {
		return err
	}
	facts.Unchanged = map[imagechoice.Comparison][]string{}
	for c, service := range comparisons {
		_, newest, _ := strings.Cut(c.Newest, "@")
		found, _ := skep.NewRegistriesClient(s.Conn).ResolveImage(ctx, &skep.ResolveImageRequest{
			Image: c.Newest, KnownDigest: newest, CompareWith: c.Deployed, RegistryAuth: loginOf(specOf(services, service)),
		})
		facts.Unchanged[c] = found.GetUnchangedPlatforms()
	}
	return ctx.Err()
}

// errUncheckedTags is the error of a command that needs the registry for every tag.
func (s imageStep) errUncheckedTags(services []compose.Service, built map[string]builtImage, lookups map[string]*imageLookup) error {
	reason := "--resolve-image is required"
	if s.Mode.IsUp() {
		reason = "--pull always needs the registry. " + s.adviceToPullOthers(services, lookups)
	}
	failures := strings.Join(append(lookupFailures(lookups), loginAdvice(lookups)...), "\n")
	text := failures + "\nNothing was changed, because " + reason
	if advice := buildAdvice(services, built, text); advice != "" {
		text = advice + "\n" + text
	}
	return errors.New(text)
}

// adviceToPullOthers returns the sentence that says how up can go on without the failed lookups.
func (s imageStep) adviceToPullOthers(services []compose.Service, lookups map[string]*imageLookup) string {
	var keys []string
	for _, service := range services {
		keepsImage := service.KeepsImage && !slices.Contains(s.stack.Targets, nameOf(service))
		if lookups[imageOf(service.Spec)].hasSucceeded() && !keepsImage {
			keys = append(keys, serviceKey(s.stack.Name, nameOf(service)))
		}
	}
	if len(keys) == 0 {
		return "To deploy without new images, leave that flag out"
	}
	return "To update the other images, run the command with '--no-deps " + strings.Join(keys, " ") + "'"
}

// missedLookups returns the failed lookups from which a service would have got its image.
func (c *chosenImages) missedLookups() map[string]*imageLookup {
	missed := map[string]*imageLookup{}
	for _, choice := range c.choices {
		if c.missesLookup(choice) {
			missed[choice.Tag] = c.lookups[choice.Tag]
		}
	}
	return missed
}

// missesLookup reports whether a service would have got its image from the registry, had that answered.
func (c *chosenImages) missesLookup(choice imagechoice.Choice) bool {
	if !c.lookups[choice.Tag].hasFailed() {
		return false
	}
	mayPull := c.facts.Mode != imagechoice.PullNever
	switch choice.Reason {
	case imagechoice.Unchecked:
		return mayPull && !strings.Contains(choice.Tag, "@") // with a digest, the deployed image cannot have changed
	case imagechoice.OnNode:
		return mayPull
	case imagechoice.Unpinned:
		return mayPull || !choice.IsLocalBuild
	}
	return false
}
