package history

import (
	"slices"

	"skep/api/skep"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// This file answers what a rollback with data asks about the revisions of a stack.

// Revisions is the history of a stack with the contents of its revisions.
type Revisions struct {
	history
	// contents is keyed by number, and lacks those that were not kept.
	contents map[uint64]*skep.StackContent
	// compared holds the results of SameSpecs, which a choice needs for each backup.
	compared map[[2]uint64]bool
}

// ReadRevisions returns the history of a stack, which may be empty. Like [revision.List], it leaves out the revisions
// that are kept only for a backup.
func ReadRevisions(s *store.Snapshot, stack string) Revisions {
	return withContents(readHistory(s, stack, false))
}

// ReadAllRevisions is like [ReadRevisions], and includes the revisions that are kept only for a backup.
func ReadAllRevisions(s *store.Snapshot, stack string) Revisions {
	return withContents(readHistory(s, stack, false).withOlder())
}

func withContents(h history) Revisions {
	all := Revisions{history: h, contents: map[uint64]*skep.StackContent{}, compared: map[[2]uint64]bool{}}
	for _, r := range all.revisions {
		if content, err := revision.Content(h.snapshot, h.stack, r); err == nil {
			all.contents[r.Number] = content
		}
	}
	return all
}

// List returns the revisions, oldest first.
func (all Revisions) List() []*skep.StackRevision { return all.revisions }

// Content returns the content of a revision, or why there is none.
func (all Revisions) Content(number uint64) (*skep.StackContent, error) {
	i, err := all.find(number)
	if err != nil {
		return nil, err
	}
	return revision.Content(all.snapshot, all.stack, all.revisions[i])
}

// SameSpecs reports whether two revisions are one version of the stack.
func (all Revisions) SameSpecs(a, b uint64) bool {
	pair := [2]uint64{a, b}
	same, known := all.compared[pair]
	if !known {
		same = all.areOneVersion(a, b)
		all.compared[pair] = same
	}
	return same
}

func (all Revisions) areOneVersion(a, b uint64) bool {
	first, second := all.contents[a], all.contents[b]
	if first == nil || second == nil {
		return false
	}
	areEqual := a == b || len(compare(all.snapshot, first, second, false)) == 0
	if areEqual {
		return true
	}
	differOnlyByRun := all.differOnlyInIdleServices(first, second) || all.differOnlyInIdleServices(second, first)
	if differOnlyByRun {
		return true
	}
	// A rollback keeps the newer secrets and one-shot services, and perhaps the replica counts. An undo may also have
	// spared a database, and then is another version.
	restoreOneRevision := all.origin(a) == all.origin(b)
	return restoreOneRevision && sameImages(first, second)
}

// origin returns the revision that a chain of rollbacks has restored, or number itself if it is no rollback.
func (all Revisions) origin(number uint64) uint64 {
	for _, r := range slices.Backward(all.revisions) {
		if r.Number == number && r.Rollback && r.Restores != 0 {
			number = r.Restores
		}
	}
	return number
}

// sameImages reports whether the lasting services that two contents share have the same images.
func sameImages(a, b *skep.StackContent) bool {
	for _, service := range a.Services {
		name := service.Spec.Annotations.Name
		i := indexOfService(b, name)
		if i < 0 || RunsOnce(a, service) {
			continue
		}
		if service.Spec.GetTask().GetContainer().GetImage() != b.Services[i].Spec.GetTask().GetContainer().GetImage() {
			return false
		}
	}
	return true
}

// RunsOnce reports whether a service of some content is a job without a schedule, or one whose completion another awaits.
func RunsOnce(content *skep.StackContent, service *skep.StackService) bool {
	if model.Job(service.Spec) {
		return !state.Scheduled(service.Spec)
	}
	awaits := func(d *skep.StackDependency) bool {
		return d.Service == service.Spec.Annotations.Name && d.Condition == "service_completed_successfully"
	}
	return slices.ContainsFunc(content.GetServices(), func(other *skep.StackService) bool { return slices.ContainsFunc(other.DependsOn, awaits) })
}

// RemovedJobs returns the jobs and one-shot services that a rollback has left out, and that no deploy has created since.
// Each has its image in the revision that the rollback has restored.
func (all Revisions) RemovedJobs() map[string]string {
	images := map[string]string{}
	for _, r := range all.revisions {
		restored := all.contents[r.Restores]
		for _, service := range restored.GetServices() {
			if RunsOnce(restored, service) {
				images[service.Spec.Annotations.Name] = service.Spec.GetTask().GetContainer().GetImage()
			}
		}
		for _, service := range all.contents[r.Number].GetServices() {
			delete(images, service.Spec.Annotations.Name)
		}
	}
	return images
}

// FollowsFailedReturn reports whether the stack, when it had a revision, had failed to return to an earlier version and
// had not succeeded since. Its data may then be that of the version which it had left.
func (all Revisions) FollowsFailedReturn(number uint64) bool {
	for i, r := range slices.Backward(all.revisions) {
		if r.Number > number {
			continue
		}
		if hasSucceeded(r) {
			return false
		}
		if all.isReturn(i) {
			return true
		}
	}
	return false
}

func hasSucceeded(r *skep.StackRevision) bool { return r.Outcome == skep.StackRevision_SUCCEEDED }

// isReturn reports whether the revision with the index i is an undo, a rollback, or the deploy of earlier files.
func (all Revisions) isReturn(i int) bool {
	return all.revisions[i].Rollback || all.deploysEarlierFiles(i)
}

// deploysEarlierFiles reports whether the revision with the index i changes the stack to a version that has worked before.
func (all Revisions) deploysEarlierFiles(i int) bool {
	number := all.revisions[i].Number
	if i == 0 || all.SameSpecs(all.revisions[i-1].Number, number) {
		return false
	}
	return slices.ContainsFunc(all.revisions[:i], func(earlier *skep.StackRevision) bool {
		return hasSucceeded(earlier) && all.SameSpecs(earlier.Number, number)
	})
}

// LastWriter returns the revision that goes with the present data, or 0 for an empty history. It passes over failed
// returns to an earlier version, which has probably refused the data.
func (all Revisions) LastWriter() uint64 {
	for i, r := range slices.Backward(all.revisions) {
		isOldest := i == 0
		if isOldest || hasSucceeded(r) || all.mayHaveMigrated(i) {
			return r.Number
		}
	}
	return 0
}

// mayHaveMigrated reports whether the revision with the index i is a later version than the last one that has succeeded
// before it. Such a version can change the data even if it fails.
func (all Revisions) mayHaveMigrated(i int) bool {
	r := all.revisions[i]
	restoresUnrecordedState := r.Rollback && r.Restores == 0
	if restoresUnrecordedState {
		return false
	}
	for _, before := range slices.Backward(all.revisions[:i]) {
		if hasSucceeded(before) {
			return all.isLaterVersion(r, before)
		}
	}
	return !r.Rollback // there is nothing to compare it with
}

// isLaterVersion reports whether the stack first had the version of a after it first had that of b.
func (all Revisions) isLaterVersion(a, b *skep.StackRevision) bool {
	return all.firstWithVersionOf(a) > all.firstWithVersionOf(b)
}

// firstWithVersionOf returns the index of the first revision that has the version of r, and is not abandoned. Without
// one, the version comes last.
func (all Revisions) firstWithVersionOf(r *skep.StackRevision) int {
	for i, other := range all.revisions {
		hasVersion := other == r || all.SameSpecs(other.Number, all.origin(r.Number))
		if hasVersion && !all.isAbandoned(i) {
			return i
		}
	}
	return len(all.revisions)
}

// RunsLaterVersion reports whether every service has the tasks of the newest revision, and that is a later version than
// the revision with a number. Otherwise some of the services may be those of that revision.
func (all Revisions) RunsLaterVersion(number uint64) bool {
	newest := revision.Newest(all.revisions).GetNumber()
	if newest == 0 || all.isReturn(len(all.revisions)-1) || all.SameSpecs(newest, number) {
		return false
	}
	for _, v := range lookup.ServicesOf(all.snapshot, all.stack) {
		if !HasTasksOf(all.snapshot, all.stack, newest, v) || model.UpdateUnfinished(v, all.snapshot.TasksOf(v.Id), all.snapshot.Nodes.Get) {
			return false
		}
	}
	return true
}

// ChangedSecrets returns the sorted names of the stack's secrets that have got another content since a revision.
func (all Revisions) ChangedSecrets(number uint64) []string {
	if all.contents[number] == nil {
		return nil
	}
	return changedSecrets(all.snapshot, all.contents[number])
}

// unfinishedReturn returns the revision that the newest one restores, or 0. A rollback with data completes such a
// return, where a plain one would go forward again.
func (h history) unfinishedReturn() uint64 {
	newest := revision.Newest(h.revisions)
	if !newest.GetRollback() || newest.Restores == 0 {
		return 0
	}
	if _, err := h.find(newest.Restores); err != nil {
		return newest.Number // it has the specs of the one that is no longer kept
	}
	return newest.Restores
}
