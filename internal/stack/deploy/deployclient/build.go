package deployclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/images/imagechoice"
	"skep/internal/images/shipped"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/internal/state"
)

// build is an image that a deploy builds, with the services that use it.
type build struct {
	*compose.Build
	users     []compose.Service
	platforms []string
	// kept is the image from Compose that is shipped instead of a build, or nil.
	kept *shippedclient.Image
}

// builtImage is what a service gets from a build.
type builtImage struct {
	reference string
	platforms []*api.Platform
	// isPostponed is set if a deploy would build the image, and this command has not.
	isPostponed bool
}

// neededBuilds returns the builds of a deploy.
func (s imageStep) neededBuilds(ctx context.Context) ([]build, error) {
	unobtainable, err := s.unobtainableBuilds(ctx)
	if err != nil {
		return nil, err
	}
	isNeeded := func(b *compose.Build) bool { return s.Build || b.Always || unobtainable[b] }
	return groupBuilds(s.stack.Services, isNeeded), nil
}

// groupBuilds returns each needed build once, with dependencies first. A service without one uses the build that has its tag.
func groupBuilds(services []compose.Service, isNeeded func(*compose.Build) bool) (builds []build) {
	stages := stagesOf(services)
	services = slices.Clone(services)
	slices.SortStableFunc(services, func(a, b compose.Service) int { return cmp.Compare(stages[nameOf(a)], stages[nameOf(b)]) })
	var others []compose.Service
	for _, s := range services {
		if s.Build == nil || !isNeeded(s.Build) {
			others = append(others, s)
			continue
		}
		i := slices.IndexFunc(builds, func(b build) bool { return sameBuild(b.Build, s.Build) })
		if i < 0 {
			i = len(builds)
			builds = append(builds, build{Build: s.Build})
		}
		builds[i].users = append(builds[i].users, s)
	}
	for _, s := range others {
		if i := slices.IndexFunc(builds, func(b build) bool { return imagechoice.SameTag(b.Image, imageOf(s.Spec)) }); i >= 0 {
			builds[i].users = append(builds[i].users, s)
		}
	}
	return builds
}

// sameBuild reports whether one build serves for both. A name is not enough: services may give the same one to
// different targets.
func sameBuild(a, b *compose.Build) bool {
	return imagechoice.SameTag(a.Image, b.Image) && sameRecipe(a, b)
}

// sameRecipe reports whether two builds differ at most in the name of their image.
func sameRecipe(a, b *compose.Build) bool {
	sameSources := a.Context == b.Context && a.Inline == b.Inline
	return sameSources && slices.Equal(a.Flags, b.Flags) && slices.Equal(a.Platforms, b.Platforms)
}

// buildImages returns the images of the users of the builds, by service name.
func (s imageStep) buildImages(ctx context.Context, needed []build) (map[string]builtImage, error) {
	if len(needed) == 0 {
		return nil, nil
	}
	if err := checkKeyFiles(ctx, needed); err != nil {
		return nil, err
	}
	builds, err := s.withPlatforms(ctx, needed)
	if err != nil {
		return nil, err
	}
	move, err := s.keepComposeImages(ctx, builds)
	if err != nil {
		return nil, err
	}
	references := make([]string, len(move.builds))
	if s.runsBuilds() {
		if references, err = s.buildAndShip(ctx, move.builds, needed); err != nil {
			return nil, err
		}
	}
	built := s.imagesOfUsers(move.builds, references)
	for _, name := range move.unchanged {
		old := s.deployed[name]
		built[name] = builtImage{reference: imageOf(old), platforms: old.GetTask().GetPlacement().GetPlatforms()}
	}
	return built, nil
}

func (s imageStep) runsBuilds() bool { return s.purpose != ToCompare || s.Build }

// checkKeyFiles also refuses a plan, and a deploy that reuses an image: that was built from the same folders.
func checkKeyFiles(ctx context.Context, builds []build) error {
	var recipes []*compose.Build
	for _, b := range builds {
		recipes = append(recipes, b.Build)
	}
	if err := shippedclient.CheckKeyFiles(ctx, recipes); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	return nil
}

// imagesOfUsers returns the image of each user of the builds. references has that of each build in the swarm, or "" in
// a plan, if it is new or was not built.
func (s imageStep) imagesOfUsers(builds []build, references []string) map[string]builtImage {
	built := map[string]builtImage{}
	for i, b := range builds {
		for _, user := range b.users {
			image := builtImage{reference: references[i], platforms: b.placementPlatforms(), isPostponed: b.kept == nil && !s.runsBuilds()}
			if image.reference == "" {
				image.reference = s.standInFor(b, nameOf(user))
			}
			built[nameOf(user)] = image
		}
	}
	return built
}

// standInFor returns the image that a plan shows for the user of a build that the swarm lacks. Unless the build has run,
// the deployed image counts as current.
func (s imageStep) standInFor(b build, user string) string {
	repository := shipped.Repository(s.stack.Name, b.Service)
	if deployed := imageOf(s.deployed[user]); !s.Build && strings.HasPrefix(deployed, repository+"@") {
		return deployed
	}
	return repository + state.UnbuiltTag
}

// hasNewUser reports whether a service that uses one of the builds is not deployed, so that Compose may still run it.
func (s imageStep) hasNewUser(builds []build) bool {
	for _, b := range builds {
		if slices.ContainsFunc(b.users, func(user compose.Service) bool { return !s.isDeployed(user) }) {
			return true
		}
	}
	return false
}

func (s imageStep) isDeployed(service compose.Service) bool {
	return s.deployed[nameOf(service)] != nil
}
