package autoupdate

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// maxRejected limits the images that a stack remembers.
const maxRejected = 100

// Rejected returns the images that have started and failed in a stack, or that a user has rolled back. The stored entries
// come first, followed by the entries that the last update, the deploys and the rollbacks show. The list is not sorted by
// time, and only its last maxRejected entries are kept.
func Rejected(s *store.Snapshot, stack string) []*skep.RejectedImage {
	if stack == "" {
		return nil
	}
	services := status.ServicesOf(s, stack)
	found := slices.Concat(
		status.AutoUpdatesOf(s, stack).GetRejected(), failedInUpdate(s, stack), failedInDeploys(s, stack), rolledBack(s, stack), rolledBackAlone(services),
	)
	var rejected []*skep.RejectedImage
	for _, r := range found {
		if r.Digest != "" && Find(rejected, r.Digest) == nil {
			rejected = append(rejected, r)
		}
	}
	return rejected[max(0, len(rejected)-maxRejected):]
}

// Find returns the entry of a digest, or nil.
func Find(rejected []*skep.RejectedImage, digest string) *skep.RejectedImage {
	for _, r := range rejected {
		if r.Digest == digest {
			return r
		}
	}
	return nil
}

// failedInUpdate returns the image of the last update, if that was to blame for its failure.
func failedInUpdate(s *store.Snapshot, stack string) (failed []*skep.RejectedImage) {
	u, _ := collection.UnattendedUpdates().Get(s, state.UnattendedUpdateID(stack))
	if !u.GetImageFailed() {
		return nil
	}
	for _, image := range slices.Sorted(maps.Values(u.Images)) {
		failed = append(failed, &skep.RejectedImage{Digest: digestOf(image), At: u.PhaseSince})
	}
	return failed
}

// failedInDeploys returns the images with which a user's deploy has started the tasks that made it fail. An image that
// has worked in the stack is not to blame.
func failedInDeploys(s *store.Snapshot, stack string) (failed []*skep.RejectedImage) {
	for _, d := range collection.Deploys().All(s) {
		siteWasSilent := d.SiteFailure == skep.StackDeploy_NOT_ASKED || d.SiteFailure == skep.StackDeploy_NO_ANSWER
		if d.Stack != stack || !isUsersFailure(d) || siteWasSilent {
			continue
		}
		for _, t := range failedTasks(s, d) {
			digest := digestOf(t.GetSpec().GetContainer().GetImage())
			hasStarted := t.GetStatus().GetContainer().GetContainerId() != ""
			if hasStarted && !wasUnchecked(t) && !hasWorked(s, stack, digest) {
				failed = append(failed, &skep.RejectedImage{Digest: digest, At: d.StartedAt})
			}
		}
	}
	return failed
}

// wasUnchecked reports whether a deploy gave up on a task without being able to check its readiness, and the task has not
// crashed. Such a failure says nothing about the image.
func wasUnchecked(t *api.Task) bool {
	wait := state.WaitOf(t)
	hasCrashed := model.EndedByItself(t) && !wait.Refused
	return wait.Unchecked() && !hasCrashed
}

// failedTasks returns the tasks that have failed a deploy, or that were not ready at its timeout.
func failedTasks(s *store.Snapshot, d *skep.StackDeploy) (tasks []*api.Task) {
	for _, deployed := range d.Services {
		if t, exists := s.Tasks.Get(deployed.FailedTaskId); exists {
			tasks = append(tasks, t)
		}
		wasAwaited := d.Outcome == skep.StackDeploy_TIMED_OUT && deployed.Id != "" && !deployed.Finished
		if !wasAwaited {
			continue
		}
		for t := range s.TasksOf(deployed.Id) {
			created := t.GetMeta().GetCreatedAt().AsTime()
			isOfDeploy := !created.Before(d.StartedAt.AsTime()) && created.Before(d.Deadline.AsTime())
			neverServed := model.RanAt(t).IsZero()
			if isOfDeploy && neverServed {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// hasWorked reports whether a successful revision of the stack has used the image with the given digest.
func hasWorked(s *store.Snapshot, stack, digest string) bool {
	hasDigest := func(service *skep.StackService) bool { return digestIn(service.GetSpec()) == digest }
	for _, r := range revision.All(s, stack) {
		if r.Outcome != skep.StackRevision_SUCCEEDED {
			continue
		}
		content, _ := revision.Content(s, stack, r) // nil if it was not kept
		if slices.ContainsFunc(content.GetServices(), hasDigest) {
			return true
		}
	}
	return false
}

// isUsersFailure reports whether d is a failed deploy of a user's files.
func isUsersFailure(d *skep.StackDeploy) bool {
	if d.Outcome != skep.StackDeploy_FAILED && d.Outcome != skep.StackDeploy_TIMED_OUT {
		return false
	}
	if d.GetCaller().GetName() == state.UpdateAuthor { // the update says whether its images are to blame
		return false
	}
	goesBack := d.Undoes != "" || d.Rollback
	return d.Operation == skep.StackDeploy_DEPLOY && !goesBack
}

// rolledBack returns the images that a user's rollback of the stack has replaced.
func rolledBack(s *store.Snapshot, stack string) (left []*skep.RejectedImage) {
	var before []string
	for _, r := range revision.All(s, stack) {
		content, err := revision.Content(s, stack, r)
		if err != nil { // it was not kept
			continue
		}
		var digests []string
		for _, service := range content.GetServices() {
			outlastsRollback := service.AwaitedToComplete && !model.Job(service.Spec)
			if !outlastsRollback {
				digests = append(digests, digestIn(service.GetSpec()))
			}
		}
		isAutomatic := r.User == state.UpdateAuthor
		for _, digest := range before {
			if r.Rollback && !isAutomatic && !slices.Contains(digests, digest) {
				left = append(left, &skep.RejectedImage{Digest: digest, At: r.Time, RolledBack: true})
			}
		}
		// The automatic undo of a user's failed deploy rejects no image here. A user's rollback during an unattended update
		// does reject the update's images.
		if r.Outcome == skep.StackRevision_SUCCEEDED || isAutomatic {
			before = digests
		}
	}
	return left
}

// rolledBackAlone returns the images that 'service rollback' has replaced, which leaves no revision.
func rolledBackAlone(services []*api.Service) (left []*skep.RejectedImage) {
	for _, svc := range services {
		update, previous := svc.GetUpdateStatus(), digestIn(svc.GetPreviousSpec())
		isRollback := update.GetState() == api.UpdateStatus_ROLLBACK_STARTED || update.GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
		if isRollback && !state.RolledBackByItself(update) && previous != digestIn(svc.GetSpec()) {
			left = append(left, &skep.RejectedImage{Digest: previous, At: update.StartedAt, RolledBack: true})
		}
	}
	return left
}

func digestIn(spec *api.ServiceSpec) string {
	return digestOf(spec.GetTask().GetContainer().GetImage())
}

// digestOf returns the digest of an image from a registry, or "".
func digestOf(image string) string {
	if !state.IsPulled(image) {
		return ""
	}
	_, digest, _ := strings.Cut(image, "@")
	return digest
}
