package autoupdateserver

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// maxLookupAge is how old the lookup for an update may be. A publisher may have withdrawn the image since.
const maxLookupAge = time.Minute

// takeTurns decides on the tags that are due, stack by stack, until an update starts.
func (r *Runner) takeTurns(ctx context.Context) error {
	s := r.Store.Read()
	records := collection.AutoUpdates().SortedBy(s, (*skep.AutoUpdates).GetStack)
	// A stack whose updates keep failing must not always come first, and end the night for the others.
	slices.SortStableFunc(records, func(a, b *skep.AutoUpdates) int {
		return lookup.UpdateOf(s, a.Stack).GetStartedAt().AsTime().Compare(lookup.UpdateOf(s, b.Stack).GetStartedAt().AsTime())
	})
	for _, record := range records {
		if hasUnsettledUpdate(r.Store.Read()) {
			return nil
		}
		if err := r.takeTurnsOf(ctx, record); err != nil {
			return err
		}
	}
	return nil
}

func hasUnsettledUpdate(s *store.Snapshot) bool {
	return slices.ContainsFunc(collection.AutoUpdates().All(s), func(record *skep.AutoUpdates) bool {
		u := lookup.UpdateOf(s, record.Stack)
		return u != nil && u.Id != record.SettledId
	})
}

// takeTurnsOf decides on the due tags of a stack, and updates the first one that the table admits. Each tag has an update
// of its own, so that a failure rejects only the image that has caused it.
func (r *Runner) takeTurnsOf(ctx context.Context, record *skep.AutoUpdates) error {
	stack := record.Stack
	if !slices.ContainsFunc(record.Tags, func(f *skep.FollowedTag) bool { return f.DueAt != nil }) {
		return nil
	}
	if err := r.lookUp(ctx, r.staleTags(record)); err != nil {
		return err
	}
	var images map[string]string
	err := r.edit(ctx, stack, func(s *store.Snapshot, record *skep.AutoUpdates) {
		for _, t := range inOrderOfTurns(s, stack) {
			f, now := entryOf(record, t.name), r.Now()
			if f.GetDueAt() == nil || f.Deployed != t.deployed() { // a deploy has overtaken the lookup
				continue
			}
			current := turn{tag: t, snapshot: s, record: record, stored: f, now: now, decidedAt: now, due: f.DueAt.AsTime()}
			decision, reason := current.decide()
			isEarlyNight := f.EveryNight && current.tooYoung() != ""
			if isEarlyNight && decision == skip {
				decision = wait // no update has been missed
			}
			if decision == update { // the turn stays due, in case this leader never starts the update
				images = t.imagesWith(f.NewDigest)
				return
			}
			endTurn(f, decision, reason)
		}
	})
	if err != nil || len(images) == 0 {
		return err
	}
	return r.start(ctx, stack, images)
}

// staleTags returns the due tags of a stack whose last lookup is too old for an update.
func (r *Runner) staleTags(record *skep.AutoUpdates) (stale []*tag) {
	for _, t := range tagsOf(r.Store.Read(), record.Stack) {
		f := entryOf(record, t.name)
		isFresh := f.GetDeployed() == t.deployed() && r.Now().Sub(f.GetLookedUpAt().AsTime()).Abs() <= maxLookupAge
		if f.GetDueAt() != nil && !isFresh {
			stale = append(stale, t)
		}
	}
	return stale
}

// inOrderOfTurns returns the tags of a stack, beginning after the tag of the last update. A failed update blocks the other
// tags for the night, so a tag that keeps failing must not always come first.
func inOrderOfTurns(s *store.Snapshot, stack string) []*tag {
	tags, last := tagsOf(s, stack), lookup.UpdateOf(s, stack)
	first := slices.IndexFunc(tags, func(t *tag) bool { return t.isIn(last) }) + 1
	return slices.Concat(tags[first:], tags[:first])
}

func (r *Runner) start(ctx context.Context, stack string, images map[string]string) error {
	refusal := r.Start(ctx, stack, r.NewID(), images)
	if refusal == nil {
		return r.noteVersions(ctx, stack)
	}
	if err := ctx.Err(); err != nil { // the next leader takes the turn
		return err
	}
	r.Log.WarnContext(ctx, "cannot start an automatic update", slog.String("stack", stack), slog.Any("error", refusal))
	return r.edit(ctx, stack, func(s *store.Snapshot, record *skep.AutoUpdates) {
		f := dueEntryOf(record, images)
		if f == nil {
			return
		}
		u := refusedUpdate(s, stack, images, refusal)
		cause, _ := status.UpdateFailure(s, u)
		endTurn(f, skip, "the update could not start: "+cause)
		if model.KindOf(refusal) == model.Invalid { // its plan has a problem, which will not pass by itself
			r.announceOnce(record, f, outcomeMessage(s, u))
		}
	})
}

// refusedUpdate describes an update that could not start as one that has ended.
func refusedUpdate(s *store.Snapshot, stack string, images map[string]string, refusal error) *skep.UnattendedUpdate {
	u := &skep.UnattendedUpdate{
		Stack: stack, Images: images, FormerImages: map[string]string{},
		Phase: skep.UnattendedUpdate_ENDED, Outcome: skep.UnattendedUpdate_UNCHANGED, Cause: refusal.Error(),
	}
	for name := range images {
		svc, _ := s.Services.Named(name)
		u.FormerImages[name] = imageOf(svc)
	}
	return u
}

// noteVersions stores the versions of the images in a stack's update, for its messages.
func (r *Runner) noteVersions(ctx context.Context, stack string) error {
	if r.VersionOf == nil {
		return nil
	}
	s, versions := r.Store.Read(), map[string]string{}
	u := lookup.UpdateOf(s, stack)
	for name, newImage := range u.GetImages() {
		svc, _ := s.Services.Named(name)
		for _, image := range []string{u.FormerImages[name], newImage} {
			_, digest, isPinned := strings.Cut(image, "@")
			if _, isKnown := versions[digest]; isPinned && !isKnown {
				versions[digest] = r.VersionOf(ctx, svc, image)
			}
		}
	}
	return r.edit(ctx, stack, func(_ *store.Snapshot, record *skep.AutoUpdates) { record.Versions = versions })
}

// endTurn stores a decision other than update.
func endTurn(f *skep.FollowedTag, decision action, reason string) {
	switch decision {
	case skip, retry:
		noteSkip(f, reason, f.DueAt.AsTime())
		f.EveryNight = decision == retry
	case wait:
		if f.SkipReason != neverOfAge { // the obstacle is gone
			finish(f)
		}
		f.EveryNight = true
	default:
		finish(f)
	}
	f.DueAt = nil
}

func noteSkip(f *skep.FollowedTag, reason string, at time.Time) {
	if f.SkippedSince == nil {
		f.SkippedSince = timestamppb.New(at)
	}
	f.SkipReason = reason
}

// finish records that a tag has no update left to deploy.
func finish(f *skep.FollowedTag) { f.EveryNight, f.SkippedSince, f.SkipReason = false, nil, "" }
