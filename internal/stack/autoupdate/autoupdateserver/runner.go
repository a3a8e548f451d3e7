package autoupdateserver

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/data/claims"
	"skep/internal/health/status"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

const (
	stepInterval = 5 * time.Second
	// retryInterval follows a failed step, whose lookups the next one repeats.
	retryInterval = time.Minute
	// maxClockStep is how far a stored time may be in the future before it counts as that of a wrong clock.
	maxClockStep = 24 * time.Hour
)

// Runner runs the automatic updates. All fields but VersionOf are required.
type Runner struct {
	Store *store.Store
	Now   func() time.Time
	NewID func() string
	// LookUp is [outdated.Server.LookUp].
	LookUp func(context.Context, *store.Snapshot, []*api.Service) []*outdated.Result
	// VersionOf returns the version label of an image, with the logins of a service, or "".
	VersionOf func(ctx context.Context, svc *api.Service, image string) string
	// Start stores an update, whose outcome [lookup.UpdateOf] then has. images is by the names of the services.
	Start func(ctx context.Context, stack, id string, images map[string]string) error
	Log   *slog.Logger
}

// Run takes steps until ctx is done. Only the leader runs it.
func (r *Runner) Run(ctx context.Context) error {
	asksForUpdates := func(c store.Change) bool {
		svc, _ := c.New.(*api.Service)
		return state.HasAutoUpdates(svc.GetSpec())
	}
	_, changes := r.Store.SubscribeWhere(asksForUpdates, 1, store.KindKey(store.KindService))
	defer changes.Close()
	for {
		var nextStep <-chan time.Time
		firstRequest := changes.Ready()
		if len(stacksOf(changes.Resync())) > 0 {
			pause := stepInterval
			if err := r.Step(ctx); err != nil && ctx.Err() == nil {
				pause = retryInterval
				r.Log.WarnContext(ctx, "cannot store the progress of automatic updates", slog.Any("error", err))
			}
			nextStep, firstRequest = time.After(pause), nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-nextStep:
		case <-firstRequest:
		}
	}
}

// Step does what is due. It starts at most one update, and does not wait for it.
func (r *Runner) Step(ctx context.Context) error {
	s := r.Store.Read()
	if featuregate.RecordedRelease(s) == 0 { // the swarm can still return to managers that would not continue an update
		return nil
	}
	for _, stack := range stacksOf(s) {
		if err := r.refresh(ctx, stack); err != nil {
			return err
		}
	}
	if err := r.lookUp(ctx, r.dailyLookups(r.Store.Read())); err != nil {
		return err
	}
	return r.takeTurns(ctx)
}

// stacksOf returns the sorted names of the stacks that ask for updates, or have a record.
func stacksOf(s *store.Snapshot) []string {
	stacks := map[string]bool{}
	for svc := range s.Services.All() {
		if state.HasAutoUpdates(svc.GetSpec()) && claims.StackOf(svc) != "" {
			stacks[claims.StackOf(svc)] = true
		}
	}
	for _, record := range collection.AutoUpdates().All(s) {
		stacks[record.Stack] = true
	}
	return slices.Sorted(maps.Keys(stacks))
}

// edit changes the record of a stack, and creates it if necessary. Only the Runner writes records, so no change is lost.
func (r *Runner) edit(ctx context.Context, stack string, change func(*store.Snapshot, *skep.AutoUpdates)) error {
	s := r.Store.Read()
	record := status.AutoUpdatesOf(s, stack)
	before := proto.CloneOf(record)
	if record == nil {
		record = &skep.AutoUpdates{Stack: stack, SettledId: lookup.UpdateOf(s, stack).GetId()}
	}
	change(s, record)
	if proto.Equal(record, before) {
		return nil
	}
	return r.Store.Update(ctx, func(tx *store.Tx) error { return collection.AutoUpdates().Put(tx, record) })
}

// refresh brings the record of a stack up to date with the store and the clock.
func (r *Runner) refresh(ctx context.Context, stack string) error {
	isRemoved := len(lookup.ServicesOf(r.Store.Read(), stack)) == 0
	if isRemoved && !hasDataLeft(r.Store.Read(), stack) {
		return r.Store.Update(ctx, func(tx *store.Tx) error {
			_, err := collection.AutoUpdates().Remove(tx, state.AutoUpdatesID(stack))
			return err
		})
	}
	return r.edit(ctx, stack, func(s *store.Snapshot, record *skep.AutoUpdates) {
		if isUpdating(s, stack) {
			return
		}
		r.settle(s, record)
		if record.AwaitsOwner && (isRemoved || wasRepaired(s, stack)) {
			record.AwaitsOwner = false
		}
		// Store the rejected images now. The revisions and deploys that show a rejection may be pruned while the tag still
		// names the rejected image.
		if newest := revision.Newest(revision.List(s, stack)).GetNumber(); newest != record.Revision {
			record.Rejected, record.Revision = autoupdate.Rejected(s, stack), newest
		}
		var entries []*skep.FollowedTag
		for _, t := range tagsOf(s, stack) {
			entries = append(entries, t.advance(entryOf(record, t.name), r.Now()))
		}
		record.Tags = entries
	})
}

// hasDataLeft reports whether a removed stack still has data. Its record is then kept, so that a rejected image does not run
// on the data if the stack is deployed again.
func hasDataLeft(s *store.Snapshot, stack string) bool {
	return slices.ContainsFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		return claims.BelongsTo(s, c.Service, stack)
	})
}

// advance updates the stored entry of a tag, and marks the tag as due if a scheduled time has passed. f is nil for a new
// tag.
func (t *tag) advance(f *skep.FollowedTag, now time.Time) *skep.FollowedTag {
	if f == nil {
		f = &skep.FollowedTag{Tag: t.name}
	}
	clockWentBack := f.HandledUntil.AsTime().Sub(now) > maxClockStep || f.LookedUpAt.AsTime().Sub(now) > maxClockStep
	if clockWentBack {
		f = &skep.FollowedTag{Tag: t.name, NewerTags: f.NewerTags}
	}
	if f.Schedule != t.schedule {
		f.Schedule = t.schedule
		f.HandledUntil = timestamppb.New(now)
		f.DueAt = nil
	}
	turns, since := t.turns(f), f.HandledUntil.AsTime()
	if !hasCome(turns, since, now) {
		return f
	}
	// After an outage, a turn that is still in time stands for the missed ones.
	if oldest := now.Add(-maxLateness); oldest.After(since) && hasCome(turns, oldest, now) {
		since = oldest
	}
	f.DueAt, f.HandledUntil = timestamppb.New(turns.Next(since)), timestamppb.New(now)
	return f
}

func isUpdating(s *store.Snapshot, stack string) bool {
	u := lookup.UpdateOf(s, stack)
	return u != nil && u.Phase != skep.UnattendedUpdate_ENDED
}
