package autoupdateserver

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/store"
)

// settle takes the outcome of a stack's ended update into its record, once.
func (r *Runner) settle(s *store.Snapshot, record *skep.AutoUpdates) {
	u := lookup.UpdateOf(s, record.Stack)
	if u == nil || u.Id == record.SettledId {
		return
	}
	wasInterrupted := u.Outcome == skep.UnattendedUpdate_SUPERSEDED && u.Command != ""
	if wasInterrupted && lookup.BusyWith(s, u.Stack) != "" {
		return // the other command has yet to show whether the stack works
	}
	record.SettledId, record.Rejected = u.Id, autoupdate.Rejected(s, record.Stack)
	f := dueEntryOf(record, u.Images)
	if f != nil {
		f.DueAt, f.EveryNight, f.HandledUntil = nil, false, timestamppb.New(r.Now())
		if u.Outcome == skep.UnattendedUpdate_UPDATED || u.ImageFailed {
			finish(f)
		} else {
			noteSkip(f, "the update "+outcomeText(s, u), u.StartedAt.AsTime())
		}
	}
	record.AwaitsOwner = u.Outcome == skep.UnattendedUpdate_NEEDS_OWNER || failsAfterInterruption(s, u)
	switch {
	case f != nil && hasFailed(u) && !hasTouchedStack(u):
		r.announceOnce(record, f, outcomeMessage(s, u))
	case !record.AwaitsOwner: // otherwise the health report has a critical problem, which is the message
		r.announce(record, outcomeMessage(s, u))
	}
}

// failsAfterInterruption reports whether another command has interrupted an update, a service has its former image again, and
// the last deploy or start has failed. For example, the new image migrated the database, the user rolled back without the
// data, and the former image now crashes.
func failsAfterInterruption(s *store.Snapshot, u *skep.UnattendedUpdate) bool {
	if u.Outcome != skep.UnattendedUpdate_SUPERSEDED || u.Command == "" {
		return false
	}
	wentBack := func(svc *api.Service) bool { return imageOf(svc) == u.FormerImages[store.NameOf(svc)] }
	if !slices.ContainsFunc(lookup.ServicesOf(s, u.Stack), wentBack) {
		return false
	}
	for _, d := range slices.Backward(lookup.DeploysOf(s, u.Stack)) {
		if d.Operation != skep.StackDeploy_STOP {
			return d.Outcome == skep.StackDeploy_FAILED || d.Outcome == skep.StackDeploy_TIMED_OUT
		}
	}
	return false
}

// dueEntryOf returns the record's entry for the tag of the given images, or nil if that tag is not due.
func dueEntryOf(record *skep.AutoUpdates, images map[string]string) *skep.FollowedTag {
	for _, image := range images {
		if f := entryOf(record, tagOf(image)); f.GetDueAt() != nil {
			return f
		}
	}
	return nil
}

// sparedBy returns the services to which the undo of an update has left their new image.
func sparedBy(s *store.Snapshot, u *skep.UnattendedUpdate) []string {
	for _, d := range lookup.DeploysOf(s, u.Stack) {
		if u.Outcome == skep.UnattendedUpdate_UNDONE && d.Undoes == u.Id {
			return deploy.Spared(d)
		}
	}
	return nil
}

func hasFailed(u *skep.UnattendedUpdate) bool {
	isHarmless := u.Outcome == skep.UnattendedUpdate_UPDATED || u.Outcome == skep.UnattendedUpdate_SUPERSEDED
	return u.Phase == skep.UnattendedUpdate_ENDED && (u.ImageFailed || !isHarmless)
}

// hasTouchedStack reports whether an update that has ended has stopped a service, or has begun its deploy.
func hasTouchedStack(u *skep.UnattendedUpdate) bool {
	return u.Outcome != skep.UnattendedUpdate_UNCHANGED || len(u.Stopped) > 0 || u.Revision != 0
}

// wasRepaired reports whether a deploy, or a start or restart of an updated service, has succeeded since the last update of a stack.
func wasRepaired(s *store.Snapshot, stack string) bool {
	u := lookup.UpdateOf(s, stack)
	wasUpdated := func(svc *skep.DeployedService) bool { return u.GetImages()[svc.Name] != "" }
	return slices.ContainsFunc(lookup.DeploysOf(s, stack), func(d *skep.StackDeploy) bool {
		if d.Outcome != skep.StackDeploy_SUCCEEDED || d.StartedAt.AsTime().Before(u.GetPhaseSince().AsTime()) {
			return false
		}
		if d.Operation == skep.StackDeploy_DEPLOY {
			return d.Undoes == ""
		}
		return d.Operation != skep.StackDeploy_STOP && slices.ContainsFunc(d.Services, wasUpdated)
	})
}
