package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/distribution/reference"

	"skep/api"
	"skep/internal/stack/compose"
	"skep/internal/stack/imagechoice"
)

// A service with both build and image is pulled. This file handles an image that cannot be pulled.

// chooseMissingBuilds has a project command build the image of a new service if nothing else could supply it, as Compose does.
func (a *app) chooseMissingBuilds(ctx context.Context, r *stackRequest, deployed map[string]*api.ServiceSpec) error {
	candidates := map[string]compose.Service{}
	for _, s := range r.Services {
		if name := s.Spec.Annotations.Name; s.Build != nil && !s.Build.Always && deployed[name] == nil {
			candidates[name] = s
		}
	}
	if len(candidates) == 0 || !r.flags.everyday || r.flags.build {
		return nil
	}
	facts := r.imageFacts(deployed)
	facts.Mode = imagechoice.KeepDespitePolicy // the nodes are asked even if the command wants the registry's image
	facts.Services = slices.DeleteFunc(facts.Services, func(s imagechoice.Service) bool {
		return candidates[s.Spec.Annotations.Name].Build == nil
	})
	if err := r.readImageHistory(ctx, facts); err != nil {
		return err
	}
	if _, err := a.askRegistries(ctx, r, facts); err != nil {
		return err
	}
	for _, name := range facts.Unobtainable() {
		build := candidates[name].Build
		build.Always = true
		a.note(fmt.Sprintf("the first deploy of %s builds its image, because no node has %s, and the registry lacks it or denies access; "+
			"later deploys build it only with --build", build.Service, build.Image))
	}
	return nil
}

// withBuildAdvice names --build if a deploy has failed over an image that it could have built.
func (r *stackRequest) withBuildAdvice(err error) error {
	if status := ExitStatus(err); status != ExitFailed && status != ExitTimeout {
		return err
	}
	return r.adviseBuild(err)
}

// adviseBuild puts --build at the start of an error that names an image which was not built.
func (r *stackRequest) adviseBuild(err error) error {
	text := r.conn.errorText(err)
	for _, s := range r.Services {
		image, parseErr := reference.ParseNormalizedNamed(s.Spec.GetTask().GetContainer().GetImage())
		if s.Build == nil || r.built[s.Spec.Annotations.Name] || parseErr != nil {
			continue
		}
		if mentions(text, reference.FamiliarName(image)) {
			return exitf(ExitStatus(err), "the image %s was not built, because its service also sets image; to build it, add --build\n%s",
				reference.FamiliarString(image), text)
		}
	}
	return err
}

// mentions reports whether text names an image, with or without its tag.
func mentions(text, image string) bool {
	return regexp.MustCompile(`(^|[^\w.-])` + regexp.QuoteMeta(image) + `([^\w./-]|$)`).MatchString(text)
}
