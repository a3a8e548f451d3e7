package deployclient

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/internal/state"
)

// This file gathers the facts for [imagechoice.BuildFacts.Choose], and ships the images that Compose has run if that says so.

// move is what remains of the builds of a project that may come from Compose.
type move struct {
	// builds has kept set in those that give way to an image from Compose.
	builds []build
	// unchanged names the deployed users of such builds, which keep their deployed images.
	unchanged []string
}

// movingService is a service that is not deployed, and the container that it had under Compose.
type movingService struct {
	compose.Service
	container *skep.ComposeBuild
	// image is nil if the user's Docker lacks the container's image.
	image *shippedclient.Image
}

func (s imageStep) keepComposeImages(ctx context.Context, builds []build) (move, error) {
	project := imagechoice.BuildFacts{Stack: s.stack.Name, Mode: s.Mode, AsksForBuild: s.Build}
	if !project.NeedsContainers() || !s.hasNewUser(builds) {
		return move{builds: builds}, nil
	}
	listed, err := skep.NewPreparationsClient(s.Conn).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: s.stack.Name})
	if err != nil {
		return move{}, err
	}
	project.Containers = listed.GetBuilds()

	// Builds with the same recipe are decided together, at the first of them.
	kept := make([][]movingService, len(builds))
	for _, group := range groupByRecipe(builds) {
		var moving []movingService
		for _, i := range group {
			kept[i] = s.movingUsers(ctx, project, builds[i])
			moving = append(moving, kept[i]...)
		}
		keeps, err := s.keepsImages(ctx, project, builds[group[0]].Build, moving)
		if err != nil {
			return move{}, err
		}
		if !keeps {
			for _, i := range group {
				kept[i] = nil
			}
		}
	}

	var m move
	for i, b := range builds {
		part := s.splitByImage(b, kept[i])
		m.builds = append(m.builds, part.builds...)
		m.unchanged = append(m.unchanged, part.unchanged...)
	}
	s.noteKeptImages(m.builds)
	return m, nil
}

// groupByRecipe returns the indexes of the builds, in groups with the same recipe.
func groupByRecipe(builds []build) (groups [][]int) {
	for i, b := range builds {
		g := slices.IndexFunc(groups, func(group []int) bool { return sameRecipe(builds[group[0]].Build, b.Build) })
		if g < 0 {
			groups = append(groups, []int{i})
		} else {
			groups[g] = append(groups[g], i)
		}
	}
	return groups
}

// movingUsers returns the users of a build that come from Compose.
func (s imageStep) movingUsers(ctx context.Context, project imagechoice.BuildFacts, b build) (moving []movingService) {
	for _, user := range b.users {
		container := project.ContainerOf(nameOf(user), b.Build)
		if container == nil || s.isDeployed(user) {
			continue
		}
		image, _ := shippedclient.Inspect(ctx, container.ImageId) // this machine may have no Docker
		moving = append(moving, movingService{Service: user, container: container, image: image})
	}
	return moving
}

// keepsImages reports whether the services that share a recipe keep their images from Compose. It completes its copy of
// the facts.
func (s imageStep) keepsImages(ctx context.Context, facts imagechoice.BuildFacts, recipe *compose.Build, moving []movingService) (bool, error) {
	for _, m := range moving {
		facts.Moving = append(facts.Moving, imagechoice.Moving{
			Service: m.Service, Container: m.container, HasImage: m.image != nil, HasVolumes: m.image != nil && m.image.HasVolumes,
		})
	}
	if facts.NeedsChanges() {
		for i, m := range moving {
			ranAsTask, err := s.ranAsTask(ctx, m)
			if err != nil {
				return false, err
			}
			facts.Moving[i].RanAsTask = ranAsTask
			if facts.Moving[i].HasGoneOn() {
				break // one such service decides for all
			}
		}
		facts.NewerSource = shippedclient.NewerSource(recipe, s.stack.Files, facts.NewestContainerTime())
	}
	choice, err := facts.Choose()
	if err != nil {
		return false, err
	}
	if choice.Reason == imagechoice.BuildNewerSource {
		s.noteNewerSource(choice.WithData, facts.NewerSource)
	}
	return choice.Reason == imagechoice.KeepComposeImage, nil
}

// ranAsTask reports whether the last task of m, in a stack that was removed, had the image from Compose.
func (s imageStep) ranAsTask(ctx context.Context, m movingService) (bool, error) {
	if m.image == nil || !state.IsShipped(m.container.TaskImage) {
		return false, nil
	}
	return s.wasShippedAs(ctx, m.image, m.container.TaskImage)
}

// splitByImage returns a build for each image that the moving users of b have run, or b if there is none. A user that
// Compose has not run gets the newest of them. One that is deployed already stays as it is.
func (s imageStep) splitByImage(b build, moving []movingService) (m move) {
	moving = slices.DeleteFunc(slices.Clone(moving), func(user movingService) bool { return user.image == nil })
	if len(moving) == 0 {
		return move{builds: []build{b}}
	}
	newest := slices.MaxFunc(moving, func(x, y movingService) int {
		return x.container.CreatedAt.AsTime().Compare(y.container.CreatedAt.AsTime())
	})
	for _, user := range b.users {
		if s.isDeployed(user) && imageInFiles(s.deployed[nameOf(user)]) == imageInFiles(user.Spec) {
			m.unchanged = append(m.unchanged, nameOf(user))
			continue
		}
		image := newest.image
		if i := slices.IndexFunc(moving, func(other movingService) bool { return other.Spec == user.Spec }); i >= 0 {
			image = moving[i].image
		}
		i := slices.IndexFunc(m.builds, func(part build) bool { return part.kept.ID == image.ID })
		if i < 0 {
			i = len(m.builds)
			m.builds = append(m.builds, build{Build: b.Build, kept: image, platforms: []string{image.PlatformName()}})
		}
		m.builds[i].users = append(m.builds[i].users, user)
	}
	return m
}
