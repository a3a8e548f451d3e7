package revision

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// IsThirdParty reports whether svc runs a third-party image: one that an admin's deploy has pulled. A build, a hand-built
// tag and a deploy user's image are the owner's code. running is the image of svc, with the digest that its node has
// pulled if the spec has none.
func IsThirdParty(s *store.Snapshot, svc *api.Service, running string) bool {
	if !state.IsPulled(running) {
		return false
	}
	deployer := revisionOfImage(s, svc).GetUser()
	return !slices.ContainsFunc(collection.Users().All(s), func(u *skep.User) bool {
		return u.Name == deployer && u.GetRights().GetRole() == skep.Rights_DEPLOY
	})
}

// revisionOfImage returns the revision that has first given svc its present image, or nil if the kept ones do not show that.
func revisionOfImage(s *store.Snapshot, svc *api.Service) *skep.StackRevision {
	stack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	hasImage := func(recorded *skep.StackService) bool {
		isService := recorded.GetSpec().GetAnnotations().GetName() == store.NameOf(svc)
		return isService && imageOf(recorded.GetSpec()) == imageOf(svc.GetSpec())
	}
	var lastWithout uint64
	for _, r := range All(s, stack) {
		content, err := Content(s, stack, r)
		if err != nil { // it was not kept
			continue
		}
		if !slices.ContainsFunc(content.GetServices(), hasImage) {
			lastWithout = r.Number
			continue
		}
		if r.Number != lastWithout+1 {
			return nil
		}
		return r
	}
	return nil
}

func imageOf(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }
