package nightly

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/images/autoupdate"
	"skep/internal/stack/object"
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
		return object.UpdateOf(s, a.Stack).GetStartedAt().AsTime().Compare(object.UpdateOf(s, b.Stack).GetStartedAt().AsTime())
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
		u := object.UpdateOf(s, record.Stack)
		return u != nil && u.Id != record.SettledId
	})
}

// takeTurnsOf updates all tags of a stack that the table admits, in one update.
func (r *Runner) takeTurnsOf(ctx context.Context, record *skep.AutoUpdates) error {
	stack := record.Stack
	if !slices.ContainsFunc(record.Tags, func(f *skep.FollowedTag) bool { return f.DueAt != nil }) {
		return nil
	}
	stale := slices.DeleteFunc(tagsOf(r.Store.Read(), stack), func(t *tag) bool {
		f := entryOf(record, t.name)
		isFresh := f.GetDeployed() == imageOf(t.lead) && r.Now().Sub(f.GetLookedUpAt().AsTime()).Abs() <= maxLookupAge
		return f.GetDueAt() == nil || isFresh
	})
	if err := r.lookUp(ctx, stale); err != nil {
		return err
	}
	images := map[string]string{}
	err := r.edit(ctx, stack, func(s *store.Snapshot, record *skep.AutoUpdates) {
		for _, t := range tagsOf(s, stack) {
			f, now := entryOf(record, t.name), r.Now()
			if f.GetDueAt() == nil || f.Deployed != imageOf(t.lead) { // a deploy has overtaken the lookup
				continue
			}
			current := turn{tag: t, snapshot: s, record: record, stored: f, now: now, at: now, due: f.DueAt.AsTime()}
			decision, reason := current.decide()
			if isEarlyNight := f.AwaitsAge && current.tooYoung() != ""; isEarlyNight && decision == skip {
				decision = wait // no update has been missed
			}
			if decision != update {
				endTurn(f, decision, reason)
				continue
			}
			for _, svc := range t.services { // the turn stays due, in case this leader never starts the update
				images[store.NameOf(svc)] = writtenTag(svc) + "@" + f.NewDigest
			}
		}
	})
	if err != nil || len(images) == 0 {
		return err
	}
	return r.start(ctx, stack, images)
}

func (r *Runner) start(ctx context.Context, stack string, images map[string]string) error {
	refusal := r.Start(ctx, stack, r.NewID(), images)
	if refusal == nil {
		return nil
	}
	if err := ctx.Err(); err != nil { // the next leader takes the turn
		return err
	}
	r.Log.WarnContext(ctx, "cannot start an automatic update", slog.String("stack", stack), slog.Any("error", refusal))
	return r.edit(ctx, stack, func(s *store.Snapshot, record *skep.AutoUpdates) {
		cause, _ := autoupdate.Failure(s, &skep.UnattendedUpdate{Stack: stack, Cause: refusal.Error()})
		for _, f := range entriesWith(record, images) {
			endTurn(f, skip, "the update could not start: "+cause)
		}
	})
}

// endTurn stores a decision other than update.
func endTurn(f *skep.FollowedTag, decision action, reason string) {
	switch decision {
	case skip:
		noteSkip(f, reason, f.DueAt.AsTime())
		f.AwaitsAge = false
	case wait:
		if f.SkipReason != neverOfAge { // the obstacle is gone
			finish(f)
		}
		f.AwaitsAge = true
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
func finish(f *skep.FollowedTag) { f.AwaitsAge, f.SkippedSince, f.SkipReason = false, nil, "" }
