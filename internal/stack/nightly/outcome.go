package nightly

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/images/autoupdate"
	"skep/internal/stack/object"
	"skep/store"
)

// settle takes the outcome of a stack's ended update into its record, once.
func (r *Runner) settle(s *store.Snapshot, record *skep.AutoUpdates) {
	u := object.UpdateOf(s, record.Stack)
	if u == nil || u.Id == record.SettledId {
		return
	}
	record.SettledId, record.Rejected = u.Id, autoupdate.Rejected(s, record.Stack)
	for _, f := range entriesWith(record, u.Images) {
		f.DueAt, f.AwaitsAge, f.HandledUntil = nil, false, timestamppb.New(r.Now())
		if u.Outcome == skep.UnattendedUpdate_UPDATED || u.ImageFailed {
			finish(f)
		} else {
			noteSkip(f, "the update "+outcomeText(s, u), u.StartedAt.AsTime())
		}
	}
	record.AwaitsOwner = u.Outcome == skep.UnattendedUpdate_NEEDS_OWNER
	if !record.AwaitsOwner { // otherwise the health report has a critical problem, which is the message
		r.announce(record, outcomeMessage(s, u))
	}
}

// entriesWith returns the tags whose new digest is among the images of an update.
func entriesWith(record *skep.AutoUpdates, images map[string]string) (entries []*skep.FollowedTag) {
	digests := map[string]bool{}
	for _, image := range images {
		_, digest, _ := strings.Cut(image, "@")
		digests[digest] = true
	}
	for _, f := range record.Tags {
		if f.DueAt != nil && digests[f.NewDigest] {
			entries = append(entries, f)
		}
	}
	return entries
}

func hasFailed(u *skep.UnattendedUpdate) bool {
	isHarmless := u.Outcome == skep.UnattendedUpdate_UPDATED || u.Outcome == skep.UnattendedUpdate_SUPERSEDED
	return u.Phase == skep.UnattendedUpdate_ENDED && (u.ImageFailed || !isHarmless)
}

// wasRepaired reports whether a deploy, or a start or restart of an updated service, has succeeded since the last update of a stack.
func wasRepaired(s *store.Snapshot, stack string) bool {
	u := object.UpdateOf(s, stack)
	wasUpdated := func(svc *skep.DeployedService) bool { return u.GetImages()[svc.Name] != "" }
	return slices.ContainsFunc(object.DeploysOf(s, stack), func(d *skep.StackDeploy) bool {
		if d.Outcome != skep.StackDeploy_SUCCEEDED || d.StartedAt.AsTime().Before(u.GetPhaseSince().AsTime()) {
			return false
		}
		if d.Operation == skep.StackDeploy_DEPLOY {
			return d.Undoes == ""
		}
		return d.Operation != skep.StackDeploy_STOP && slices.ContainsFunc(d.Services, wasUpdated)
	})
}
