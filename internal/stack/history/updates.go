package history

import (
	"math"
	"slices"

	"skep/api/skep"
)

// This file finds the updates in a history, and says when a rollback with data has no clear one to take back.

// RestoredLast returns the number of the stack's last release if that is a rollback with data which has not failed, or 0.
func (all Revisions) RestoredLast() uint64 {
	if len(all.revisions) == 0 {
		return 0
	}
	r := all.revisions[all.lastRelease()]
	if !r.WithData || r.Outcome == skep.StackRevision_FAILED {
		return 0
	}
	return r.Number
}

// WentForwardTo reports whether the stack has the version of a revision because it has gone forward to that again, after
// it had returned to an earlier one. Restoring a backup of that version takes no update back.
func (all Revisions) WentForwardTo(number uint64) bool {
	first := len(all.revisions)
	for first > 0 && all.SameSpecs(all.revisions[first-1].Number, number) {
		first--
	}
	if first == 0 || first == len(all.revisions) {
		return false
	}
	arrival, left := all.revisions[first], all.revisions[first-1]
	hadItBefore := slices.ContainsFunc(all.revisions[:first], func(r *skep.StackRevision) bool { return all.SameSpecs(r.Number, number) })
	if !arrival.Rollback && !hadItBefore {
		return false
	}
	switch {
	case all.hasNewerImage(left.Number, arrival.Number):
		return false
	case all.hasNewerImage(arrival.Number, left.Number):
		return true
	}
	return left.Rollback && all.isLaterVersion(arrival, left) // an update can also consist of settings
}

// BeforeLastUpdate returns the revisions that have worked with the images which the stack had before its last update.
func (all Revisions) BeforeLastUpdate() (numbers []uint64) {
	for _, r := range slices.Backward(all.revisions) {
		if !hasSucceeded(r) || !all.isUpdatedIn(all.revisions[len(all.revisions)-1].Number, r.Number) {
			continue
		}
		if len(numbers) == 0 || sameImages(all.contents[numbers[0]], all.contents[r.Number]) {
			numbers = append(numbers, r.Number)
		}
	}
	return numbers
}

// WasUpdatedAfter reports whether a revision after the one with a number has had a newer image.
func (all Revisions) WasUpdatedAfter(number uint64) bool {
	return slices.ContainsFunc(all.revisions, func(r *skep.StackRevision) bool {
		return r.Number > number && all.hasNewerImage(r.Number, number)
	})
}

// isUpdatedIn reports whether revision a has a newer image than revision b, and no older one.
func (all Revisions) isUpdatedIn(a, b uint64) bool {
	return all.hasNewerImage(a, b) && !all.hasNewerImage(b, a)
}

// hasNewerImage reports whether a lasting service has a newer image in revision a than in revision b.
func (all Revisions) hasNewerImage(a, b uint64) bool {
	for _, service := range all.contents[a].GetServices() {
		name := service.Spec.Annotations.Name
		image, other := all.imageIn(a, name), all.imageIn(b, name)
		if other == "" || RunsOnce(all.contents[a], service) {
			continue
		}
		if all.firstWithImage(name, image) > all.firstWithImage(name, other) {
			return true
		}
	}
	return false
}

// isAbandoned reports whether the revision with the index i is a deploy that has failed, was undone, and was never returned
// to. It may have skipped a version that was deployed later, so it does not tell the order of the versions.
func (h history) isAbandoned(i int) bool {
	r, later := h.revisions[i], h.revisions[i+1:]
	isFailedDeploy := r.Outcome == skep.StackRevision_FAILED && !r.Rollback
	wasUndone := len(later) > 0 && later[0].Rollback
	wasReturnedTo := slices.ContainsFunc(later, func(other *skep.StackRevision) bool { return other.Restores == r.Number })
	return isFailedDeploy && wasUndone && !wasReturnedTo
}

// firstWithImage returns the number of the first revision that is known to have given a service an image, and is not
// abandoned. Without one, the image comes last. A rollback tells of the revision that it restores, which may no longer be kept.
func (all Revisions) firstWithImage(service, image string) uint64 {
	first := uint64(math.MaxUint64)
	for i, r := range all.revisions {
		if all.imageIn(r.Number, service) != image || all.isAbandoned(i) {
			continue
		}
		first = min(first, r.Number)
		if origin := all.origin(r.Number); all.contents[origin] == nil {
			first = min(first, origin)
		}
	}
	return first
}

// imageIn returns the image of a service in a revision, or "".
func (all Revisions) imageIn(number uint64, service string) string {
	i := indexOfService(all.contents[number], service)
	if i < 0 {
		return ""
	}
	return imageOf(all.contents[number].Services[i].Spec.Task)
}
