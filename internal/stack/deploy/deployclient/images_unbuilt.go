package deployclient

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
	"skep/internal/state"
)

// A service with both build and image is pulled. This file handles an image that cannot be pulled.

// unobtainableBuilds returns the builds of the new services whose image nothing else could supply. up runs them, as
// Compose does.
func (s imageStep) unobtainableBuilds(ctx context.Context) (map[*compose.Build]bool, error) {
	if !s.Mode.IsUp() || s.Build {
		return nil, nil
	}
	candidates := map[string]*compose.Build{}
	for _, service := range s.stack.Services {
		buildsOnRequest := service.Build != nil && !service.Build.Always
		if buildsOnRequest && s.deployed[nameOf(service)] == nil {
			candidates[nameOf(service)] = service.Build
		}
	}
	if len(candidates) == 0 {
		return nil, nil
	}
	services := withUsualTags(s.stack.Services, nil)
	facts := s.imageFacts(services, nil)
	facts.Mode = imagechoice.KeepDespitePolicy // the nodes are asked even if the command wants the registry's image
	facts.Services = slices.DeleteFunc(facts.Services, func(service imagechoice.Service) bool {
		return candidates[service.Spec.Annotations.Name] == nil
	})
	if err := s.readImageHistory(ctx, facts); err != nil {
		return nil, err
	}
	if _, err := s.askRegistries(ctx, services, facts); err != nil {
		return nil, err
	}
	unobtainable := map[*compose.Build]bool{}
	for _, name := range facts.Unobtainable() {
		unobtainable[candidates[name]] = true
		s.noteFirstBuild(candidates[name])
	}
	return unobtainable, nil
}

// checkLocalBuilds looks at the services that could be built and whose tags were not resolved. It fails if the
// deploy would leave other code running than the local image of that name.
func (s imageStep) checkLocalBuilds(ctx context.Context, services []compose.Service, facts *imagechoice.Facts) error {
	var stale []error
	for _, unconfirmed := range facts.UnconfirmedBuilds() {
		name, tag := unconfirmed.Spec.Annotations.Name, imageOf(unconfirmed.Spec)
		local, _ := shippedclient.Inspect(ctx, tag)
		if local == nil { // this machine may have no Docker
			continue
		}
		isRunning, err := s.runs(ctx, name, local)
		if err != nil {
			return err
		}
		if !isRunning {
			i := slices.IndexFunc(services, func(service compose.Service) bool { return nameOf(service) == name })
			stale = append(stale, fmt.Errorf("%s: no registry has confirmed %s, and the local image of that name is not the one that runs",
				services[i].Source, tag))
		}
	}
	if len(stale) > 0 {
		return fmt.Errorf("%w\nNothing was changed: to build and ship it, run 'swarmctl up --build'; or push it to its registry", errors.Join(stale...))
	}
	return nil
}

// runs reports whether a deployed service runs a local image.
func (s imageStep) runs(ctx context.Context, service string, local *shippedclient.Image) (bool, error) {
	deployed := imageOf(s.deployed[service])
	if state.IsShipped(deployed) {
		return s.wasShippedAs(ctx, local, deployed)
	}
	if _, digest, isPinned := strings.Cut(deployed, "@"); isPinned {
		return slices.ContainsFunc(local.RepoDigests, func(d string) bool { return strings.HasSuffix(d, "@"+digest) }), nil
	}
	return s.containersRun(ctx, service, local)
}

// wasShippedAs reports whether the swarm has a local image under the reference shipped.
func (s imageStep) wasShippedAs(ctx context.Context, local *shippedclient.Image, shipped string) (bool, error) {
	push := shippedclient.Push{Client: skep.NewImagesClient(s.Conn), Stack: s.stack.Name, Name: path.Base(shipped), Images: []*shippedclient.Image{local}}
	found, err := push.Find(ctx)
	return found == shipped, err
}

// containersRun reports whether every running container of a service has a local image.
func (s imageStep) containersRun(ctx context.Context, service string, local *shippedclient.Image) (bool, error) {
	services, err := s.services(ctx, s.stack.Name)
	if err != nil {
		return false, err
	}
	i := slices.IndexFunc(services, func(other *api.Service) bool { return other.GetSpec().GetAnnotations().GetName() == service })
	if i < 0 {
		return true, nil
	}
	listed, err := s.control().ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{services[i].Id}}})
	if err != nil {
		return false, err
	}
	for _, t := range listed.GetTasks() {
		if t.GetStatus().GetState() != api.TaskState_RUNNING {
			continue
		}
		// A container that this Docker lacks runs on another machine, which the local image has not reached.
		id, _ := shippedclient.Docker(ctx, "container", "inspect", "--format", "{{.Image}}", "--", t.GetStatus().GetContainer().GetContainerId())
		if id != local.ID {
			return false, nil
		}
	}
	return true, nil
}

// BuildAdvice returns the sentence that names --build, if the text of a failure names an image that the command could
// have built. Otherwise it returns "".
func (r *Resolved) BuildAdvice(failure string) string {
	return buildAdvice(r.Services, r.built, failure)
}

func buildAdvice(services []compose.Service, built map[string]builtImage, failure string) string {
	for _, s := range services {
		image, isPulled := pulledImage(s, built)
		if s.Build == nil || !isPulled {
			continue
		}
		if mentions(failure, reference.FamiliarName(image)) {
			return fmt.Sprintf("the image %s was not built, because its service also sets image; to build it, add --build", reference.FamiliarString(image))
		}
	}
	return ""
}

// mentions reports whether text names an image, with or without its tag.
func mentions(text, image string) bool {
	return regexp.MustCompile(`(^|[^\w.-])` + regexp.QuoteMeta(image) + `([^\w./-]|$)`).MatchString(text)
}
