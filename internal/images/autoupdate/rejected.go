package autoupdate

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// maxRejected limits the images that a stack remembers.
const maxRejected = 100

// Rejected returns the images that have started and failed in a stack, or that a user has rolled back, oldest first. It adds
// what the revisions and deploys show to the stored ones.
func Rejected(s *store.Snapshot, stack string) []*skep.RejectedImage {
	if stack == "" {
		return nil
	}
	services := servicesOf(s, stack)
	found := slices.Concat(
		Of(s, stack).GetRejected(), failedInUpdate(s, stack), failedInDeploys(s, stack), rolledBack(s, stack), rolledBackAlone(services),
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

// failedInUpdate blames all images of an update, because a new database can break the application in front of it.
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

// failedInDeploys returns the images with which a user's deploy has started the task that made it fail.
func failedInDeploys(s *store.Snapshot, stack string) (failed []*skep.RejectedImage) {
	for _, d := range collection.Deploys().All(s) {
		if d.Stack != stack || !isUsersFailure(d) {
			continue
		}
		for _, deployed := range d.Services {
			t, _ := s.Tasks.Get(deployed.FailedTaskId)
			if hasStarted := t.GetStatus().GetContainer().GetContainerId() != ""; hasStarted {
				failed = append(failed, &skep.RejectedImage{Digest: digestOf(t.GetSpec().GetContainer().GetImage()), At: d.StartedAt})
			}
		}
	}
	return failed
}

// isUsersFailure reports whether d is a failed deploy of a user's files.
func isUsersFailure(d *skep.StackDeploy) bool {
	if d.Outcome != skep.StackDeploy_FAILED {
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
			digests = append(digests, digestIn(service.GetSpec()))
		}
		isAutomatic := r.User == state.UpdateAuthor
		for _, digest := range before {
			if r.Rollback && !isAutomatic && !slices.Contains(digests, digest) {
				left = append(left, &skep.RejectedImage{Digest: digest, At: r.Time, RolledBack: true})
			}
		}
		// The undo of a user's failed deploy is no verdict on its images. A rollback that interrupts an update is one.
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
