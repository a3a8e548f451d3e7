package history

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store/revision"
)

// keepSitesPrivate gives the services of a revision the key allow that they have now. It fails for a service that visitors
// would reach, but that has no router for the list. The plan refuses the other ways around it.
func (h history) keepSitesPrivate(content *skep.StackContent) error {
	// A removed service can keep a site private, but not make it public.
	private := slices.DeleteFunc(h.latestSpecs(content), func(spec *api.ServiceSpec) bool { return !site.Private(spec) })
	var public []*api.ServiceSpec
	for _, svc := range lookup.ServicesOf(h.snapshot, h.stack) {
		if !site.Private(svc.GetSpec()) {
			public = append(public, svc.GetSpec())
		}
	}
	for _, service := range content.Services {
		annotations := service.Spec.Annotations
		ranges, err := site.AllowedAfterRollback(service.Spec, private, public)
		if err != nil {
			return err
		}
		site.SetAllowed(annotations.Labels, annotations.Name, ranges)
		if len(ranges) == 0 || site.Private(service.Spec) {
			continue
		}
		if opening := site.OpeningOf(service.Spec); opening != "" {
			return model.Errorf(model.Precondition,
				"service %s: a rollback keeps x-skep.allow, but in this revision %s, where that list does not apply; "+
					"choose another revision, or deploy its files with 'swarmctl up'", annotations.Name, opening)
		}
	}
	return nil
}

// latestSpecs returns the specs of the stack's services, and the last recorded spec of each service that only content has.
func (h history) latestSpecs(content *skep.StackContent) (specs []*api.ServiceSpec) {
	removed := map[string]bool{}
	for _, service := range content.Services {
		removed[service.Spec.Annotations.Name] = true
	}
	for _, svc := range lookup.ServicesOf(h.snapshot, h.stack) {
		specs = append(specs, svc.GetSpec())
		delete(removed, svc.GetSpec().GetAnnotations().GetName())
	}
	for _, r := range slices.Backward(h.revisions) {
		if len(removed) == 0 {
			break
		}
		recorded, err := revision.Content(h.snapshot, h.stack, r)
		if err != nil { // one damaged revision must not prevent a rollback to another
			continue
		}
		for _, service := range recorded.Services {
			if name := service.Spec.Annotations.Name; removed[name] {
				specs = append(specs, service.Spec)
				delete(removed, name)
			}
		}
	}
	return specs
}
