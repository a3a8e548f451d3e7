package deployclient

import (
	"context"

	"github.com/distribution/reference"

	"skep/api"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
)

// Purpose says what the images are for, and so what happens to those that are built.
type Purpose int

const (
	// ToCompare uploads nothing, and builds only with [ImageOptions.Build].
	ToCompare Purpose = iota
	// ToPrepare builds and uploads, and records each build for the deploy that follows.
	ToPrepare
	// ToDeploy builds and uploads.
	ToDeploy
)

// ImageOptions say which images the user asks for. The zero value is that of a plain 'up'.
type ImageOptions struct {
	Mode imagechoice.Mode
	// NeedsRegistry makes it an error if a tag cannot be looked up.
	NeedsRegistry bool
	// Build also builds the services that name an image.
	Build bool
	// SendLogins gives each service the user's login for its image.
	SendLogins bool
}

// asksForBuilds reports whether no earlier image may take the place of a build.
func (o ImageOptions) asksForBuilds() bool { return o.Build || o.NeedsRegistry }

// Resolved is the result of [Client.Images]. Each of its services has its image, platforms and login.
type Resolved struct {
	*Selection
	// UncheckedTags lists the images whose lookup has failed.
	UncheckedTags []string
	// Unbuilt has the keys of the services with a build section that was not built.
	Unbuilt []string

	// built has the images of the services that a deploy builds, by name. choices has those of the others.
	built     map[string]builtImage
	choices   []imagechoice.Choice
	variables buildVariables
}

// HasBuilds reports whether a deploy builds or ships any image.
func (r *Resolved) HasBuilds() bool { return len(r.built) > 0 }

// AwaitsBuild reports whether a deploy would build the image of a service, which this command has not done.
func (r *Resolved) AwaitsBuild(service string) bool { return r.built[service].isPostponed }

// imageStep is the input of one call of [Client.Images].
type imageStep struct {
	*Client
	ImageOptions
	purpose Purpose
	stack   *Selection
	// deployed has the specs that the services have now, by name.
	deployed map[string]*api.ServiceSpec
}

// Images gives each service its image. It builds those of the project's own code first, and has package imagechoice
// choose the others. For the same image, the result is that of docker stack deploy, so that switching between the two
// replaces no task. It returns a [LossError] before it builds an image for a deploy that would be refused.
func (c *Client) Images(ctx context.Context, selection *Selection, purpose Purpose, options ImageOptions) (*Resolved, error) {
	deployed, err := selection.Swarm.Specs()
	if err != nil {
		return nil, err
	}
	s := imageStep{Client: c, ImageOptions: options, purpose: purpose, stack: selection, deployed: deployed}

	builds, err := s.neededBuilds(ctx)
	if err != nil {
		return nil, err
	}
	variables, err := s.checkBuildVariables(builds)
	if err != nil {
		return nil, err
	}
	if len(variables.losses) > 0 && purpose != ToCompare {
		return nil, &LossError{Stack: selection.Name, Losses: variables.losses}
	}
	built, err := s.buildImages(ctx, builds)
	if err != nil {
		return nil, err
	}

	services := withUsualTags(withBuiltImages(selection.Services, built), built)
	if options.SendLogins {
		if services, err = withLogins(services); err != nil {
			return nil, err
		}
	}
	chosen, err := s.chooseImages(ctx, services, built)
	if err != nil {
		return nil, err
	}

	resolved := &Resolved{
		Selection:     selection.withServices(withChoices(services, chosen.choices)),
		UncheckedTags: uncheckedTags(chosen.missedLookups()),
		Unbuilt:       s.unbuilt(built),
		built:         built,
		choices:       chosen.choices,
		variables:     variables,
	}
	s.explainChoices(resolved, chosen)
	return resolved, nil
}

// unbuilt returns the keys of the services whose source the command does not build.
func (s imageStep) unbuilt(built map[string]builtImage) (keys []string) {
	if s.Build {
		return nil
	}
	for _, service := range s.stack.Services {
		_, isBuiltByDeploy := built[nameOf(service)]
		wasBuilt := isBuiltByDeploy && s.purpose != ToCompare
		if service.Build != nil && !wasBuilt {
			keys = append(keys, service.Build.Service)
		}
	}
	return keys
}

func withBuiltImages(services []compose.Service, built map[string]builtImage) []compose.Service {
	services = cloneServices(services)
	for _, s := range services {
		if image, isBuilt := built[nameOf(s)]; isBuilt {
			s.Spec.Task.GetContainer().Image = image.reference
			setPlatforms(s.Spec, image.platforms)
		}
	}
	return services
}

// withUsualTags gives each image that is not built its usual form, such as "postgres:latest" for "docker.io/library/postgres".
func withUsualTags(services []compose.Service, built map[string]builtImage) []compose.Service {
	services = cloneServices(services)
	for _, s := range services {
		if image, isPulled := pulledImage(s, built); isPulled {
			s.Spec.Task.GetContainer().Image = reference.FamiliarString(reference.TagNameOnly(image))
		}
	}
	return services
}

// pulledImage returns the image of a service that is not built. A process has none, and the manager reports an invalid one.
func pulledImage(s compose.Service, built map[string]builtImage) (_ reference.Named, isPulled bool) {
	if _, isBuilt := built[nameOf(s)]; isBuilt {
		return nil, false
	}
	image, err := reference.ParseNormalizedNamed(imageOf(s.Spec))
	return image, err == nil
}

func withChoices(services []compose.Service, choices []imagechoice.Choice) []compose.Service {
	services = cloneServices(services)
	for _, c := range choices {
		spec := specOf(services, c.Service)
		spec.Task.GetContainer().Image = c.Image
		if len(c.Platforms) > 0 {
			setPlatforms(spec, c.Platforms)
		}
	}
	return services
}
