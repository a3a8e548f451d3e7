package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// A newer image may migrate the data of its stack, which an older one then refuses. Tags have no order, so an image counts
// as newer if its service has first had it in a later revision.

// returnProbation is how long after a successful return to an older image a failure is still put down to the data. A
// program without a health check can refuse its data only after the deploy has ended.
const returnProbation = 24 * time.Hour

// imageHistory holds the images of each service by name, with one entry for each revision. An entry is "" if the revision
// lacks the service.
type imageHistory map[string][]string

func (h history) images() imageHistory {
	images := imageHistory{}
	for i, r := range h.revisions {
		content, _ := revision.Content(h.snapshot, h.stack, r) // nil if it was not kept
		for _, service := range content.GetServices() {
			name := service.Spec.Annotations.Name
			if images[name] == nil {
				images[name] = make([]string, len(h.revisions))
			}
			images[name][i] = imageOf(service.Spec.Task)
		}
	}
	return images
}

// isOlder reports whether a service has had one image before another. had is its entry in an imageHistory. An image that
// only abandoned revisions have, or none, is the newest.
func (h history) isOlder(had []string, image, other string) bool {
	if image == "" || other == "" || image == other {
		return false
	}
	for i, candidate := range had {
		isEither := candidate == image || candidate == other
		if isEither && !h.isAbandoned(i) {
			return candidate == image
		}
	}
	return false
}

// imageOf returns the digest of a task's image, which several tags may have, or else its name.
func imageOf(spec *api.TaskSpec) string {
	name, digest, _ := strings.Cut(spec.GetContainer().GetImage(), "@")
	return cmp.Or(digest, name)
}

func hasData(s *store.Snapshot, stack string) bool {
	return slices.ContainsFunc(lookup.ServicesOf(s, stack), func(v *api.Service) bool {
		return claims.WritesLastingData(v, claims.FirstTask(v))
	})
}

// OlderImages returns the services to which a rollback gives an older image from a registry, if their stack has data.
// specs are those of the rollback.
func OlderImages(s *store.Snapshot, stack string, specs []*api.ServiceSpec) (names []string) {
	if !hasData(s, stack) {
		return nil
	}
	h := history{snapshot: s, stack: stack, revisions: revision.All(s, stack)}
	images := h.images()
	for _, spec := range specs {
		name := spec.Annotations.Name
		v, exists := s.Services.Named(name)
		if !exists || state.UsesShippedImage(spec.Task) || model.Job(spec) {
			continue
		}
		if h.isOlder(images[name], imageOf(spec.Task), imageOf(v.Spec.Task)) {
			names = append(names, name)
		}
	}
	return names
}

// newerData says which revision may have migrated the data, if the stack has returned to an older image and has yet to
// show that this works. Otherwise it returns nil.
func (h history) newerData(now time.Time) *skep.NewerData {
	newest := revision.Newest(h.revisions)
	hasProvedItself := newest.Outcome == skep.StackRevision_SUCCEEDED && now.Sub(newest.Time.AsTime()) > returnProbation
	if hasProvedItself || isRunning(h.snapshot, h.stack, newest.Number) || !hasData(h.snapshot, h.stack) {
		return nil
	}
	images := h.images()
	var found *skep.NewerData
	for _, v := range lookup.ServicesOf(h.snapshot, h.stack) {
		if d := h.newerDataOf(v, images); d.GetRevision() > found.GetRevision() {
			found = d
		}
	}
	return found
}

// newerDataOf is newerData for the image of one service.
func (h history) newerDataOf(v *api.Service, images imageHistory) *skep.NewerData {
	name, current := store.NameOf(v), imageOf(v.Spec.Task)
	var found *skep.NewerData
	for i, image := range slices.Backward(images[name]) {
		r := h.revisions[i]
		worked := image == current && r.Outcome == skep.StackRevision_SUCCEEDED
		switch {
		case worked && found != nil:
			found.EarlierRevision = r.Number
			return found
		case worked && i < len(h.revisions)-1, r.WithData:
			return nil // its image has worked on the data since any newer one
		case found == nil && h.isOlder(images[name], current, image) && h.mayHaveRun(r, v, image):
			found = &skep.NewerData{Service: name, Revision: r.Number}
		}
	}
	return nil // the older image has never worked
}

// mayHaveRun reports whether a task of v may have started with the image of a revision. Old tasks and deploys are deleted,
// so only what remains of them can show that none has.
func (h history) mayHaveRun(r *skep.StackRevision, v *api.Service, image string) bool {
	if r.Outcome == skep.StackRevision_SUCCEEDED {
		return true
	}
	for _, d := range lookup.FileDeploysOf(h.snapshot, h.stack) {
		if service := deploy.ServiceOf(d, store.NameOf(v)); d.Id == r.RecordId && service != nil && !service.Written {
			return false
		}
	}
	rejected := false
	for t := range h.snapshot.TasksOf(v.Id) {
		if imageOf(t.Spec) != image {
			continue
		}
		if t.GetStatus().GetState() != api.TaskState_REJECTED && t.GetStatus().GetContainer().GetContainerId() != "" {
			return true
		}
		rejected = rejected || t.GetStatus().GetState() == api.TaskState_REJECTED
	}
	return !rejected
}
