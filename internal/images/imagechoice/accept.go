package imagechoice

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// Accept gives each service that keeps its image the one that is deployed now. A build can take minutes, and meanwhile
// another deploy may have upgraded a database. If that deploy has also changed the tag, the files are outdated as a whole,
// and Accept refuses them.
//
// pending has the services that the deploys under way have yet to write. Their images count as deployed: otherwise a migration could
// keep its new image, and the application behind it the old one.
func Accept(s *store.Snapshot, stack string, services, pending []*skep.StackService) error {
	deployed := func(name, tag string) *api.ServiceSpec {
		for _, p := range slices.Backward(pending) {
			if p.Spec.Annotations.Name == name && digestFor(p.Spec, tag) != "" {
				return p.Spec
			}
		}
		if svc, _ := s.Services.Named(name); claims.StackOf(svc) == stack {
			return svc.GetSpec()
		}
		return nil
	}
	for _, service := range services {
		kept, spec := service.GetKeptImage(), service.GetSpec()
		if kept == nil || spec.GetTask().GetContainer() == nil {
			continue
		}
		name := spec.GetAnnotations().GetName()
		own, followed := deployed(name, kept.Tag), deployed(kept.Follows, kept.Tag)
		hasChanged := own != nil && imageOf(own) != kept.Seen
		switch {
		case hasChanged && hasTag(own, kept.Tag, spec):
			takeImage(spec, own)
			kept.Seen = imageOf(own) // the leader calls this again, and that deploy may have been undone by then
		case hasChanged && wouldReplaceUpgrade(s, stack, service):
			return model.Errorf(model.Precondition, "while this command was running, another deploy gave service %s the image %.300s, "+
				"which may have converted its data. Nothing was changed. Bring the files up to date, and run the command again", name, imageOf(own))
		case hasTag(followed, kept.Tag, spec):
			takeImage(spec, followed)
		}
		if err := keepLaterImage(s, service); err != nil {
			return err
		}
	}
	return nil
}

// wouldReplaceUpgrade reports whether the deploy would put its image on data that has got another one meanwhile, without
// the user having asked for a change of the tag. An undo or a rollback to an earlier image is no upgrade.
func wouldReplaceUpgrade(s *store.Snapshot, stack string, service *skep.StackService) bool {
	kept := service.KeptImage
	if seenTag, _, _ := strings.Cut(kept.Seen, "@"); seenTag != kept.Tag && seenTag != "" {
		return false
	}
	svc, _ := s.Services.Named(service.Spec.Annotations.Name)
	images := imagesInHistory(s, stack, store.NameOf(svc))
	current := slices.Index(images, imageOf(svc.GetSpec()))
	wentBack := current >= 0 && current < slices.Index(images, kept.Seen)
	return !wentBack && claims.WritesLastingData(svc, claims.FirstTask(svc))
}

// imagesInHistory returns the images that a service has in the kept revisions, oldest first.
func imagesInHistory(s *store.Snapshot, stack, name string) (images []string) {
	for _, r := range revision.List(s, stack) {
		content, _ := revision.Content(s, stack, r) // nil if it was not kept
		for _, service := range content.GetServices() {
			if service.Spec.Annotations.Name == name {
				images = append(images, imageOf(service.Spec))
			}
		}
	}
	return images
}

// takeImage gives spec the image of a deployed spec, unless that is a tag without a digest.
func takeImage(spec, deployed *api.ServiceSpec) {
	p := imageInSpec(deployed)
	if !strings.Contains(p.image, "@") || p.image == imageOf(spec) {
		return
	}
	spec.Task.GetContainer().Image = p.image
	if spec.Task.Placement != nil {
		spec.Task.Placement.Platforms = p.platforms
	} else if len(p.platforms) > 0 {
		spec.Task.Placement = &api.Placement{Platforms: p.platforms}
	}
}
