package autoupdateserver

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/lookup"
	"skep/store"
	"skep/store/collection"
)

const (
	notFromRegistry = "its image was built or shipped, or has a digest in the files, so there is no tag to follow"
	neverOfAge      = "the tag gets a new image before the last one is min_age old: lower min_age, or choose a tag that changes less often"
)

// dailyLookups returns the tags that need a lookup: tags that never had one, and tags whose daily time has passed or whose
// deployed image has changed since the last lookup.
func (r *Runner) dailyLookups(s *store.Snapshot) (due []*tag) {
	for _, record := range collection.AutoUpdates().All(s) {
		if isUpdating(s, record.Stack) {
			continue
		}
		for _, t := range tagsOf(s, record.Stack) {
			f := entryOf(record, t.name)
			if f == nil { // it is newer than the record
				continue
			}
			hasChanged := f.Deployed != t.deployed() && lookup.BusyWith(s, record.Stack) == ""
			if f.LookedUpAt == nil || hasChanged || hasCome(t.daily, f.LookedUpAt.AsTime(), r.Now()) {
				due = append(due, t)
			}
		}
	}
	return due
}

// lookUp asks the registries about the given tags, and stores the answers.
func (r *Runner) lookUp(ctx context.Context, tags []*tag) error {
	if len(tags) == 0 {
		return nil
	}
	var services []*api.Service
	for _, t := range tags {
		if followsTag(t.primary) {
			services = append(services, t.services...)
		}
	}
	began, results := r.Now(), map[string]*outdated.Result{}
	for _, result := range r.LookUp(ctx, r.Store.Read(), services) {
		results[result.Service] = result
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, t := range tags {
		err := r.edit(ctx, claims.StackOf(t.primary), func(s *store.Snapshot, record *skep.AutoUpdates) {
			f, result := entryOf(record, t.name), t.resultIn(results)
			if f == nil {
				return
			}
			f.LookedUpAt, f.Deployed, f.LookupError = timestamppb.New(began), t.deployed(), lookupError(result)
			if f.LookupError == "" {
				noteDigest(s, f, result.NewDigest, began)
			}
			record.Rejected = autoupdate.Rejected(s, record.Stack)
			if result == nil {
				return
			}
			r.noteNewerTags(record, f, result)
			if result.Rejected != nil && autoupdate.Find(record.Rejected, result.NewDigest) == nil {
				record.Rejected = append(record.Rejected, result.Rejected)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// resultIn returns the lookup result of the first outdated service of the tag, or else the result of the primary service.
// The map is keyed by service name.
func (t *tag) resultIn(results map[string]*outdated.Result) *outdated.Result {
	for _, svc := range t.services {
		if result := results[store.NameOf(svc)]; result != nil && result.NewDigest != "" {
			return result
		}
	}
	return results[store.NameOf(t.primary)]
}

// lookupError says why a result, which may be nil, does not tell whether the tag has a new image.
func lookupError(result *outdated.Result) string {
	switch {
	case result == nil:
		return notFromRegistry
	case result.DigestUnknown:
		return "it is not known which image the service runs: deploy it once with 'swarmctl up --pull always'"
	case result.HasTag:
		return ""
	case result.Error != "":
		return "the lookup has failed: " + result.Error
	}
	return "the registry no longer has this tag: choose another one"
}

// noteDigest stores the new digest of a tag, which is "" if the tag names the deployed image.
func noteDigest(s *store.Snapshot, f *skep.FollowedTag, digest string, now time.Time) {
	if digest == "" {
		f.NewDigest, f.FirstSeenAt = "", nil
		finish(f)
		return
	}
	if digest == f.NewDigest {
		return
	}
	wasAwaited := f.EveryNight && f.NewDigest != ""
	if wasAwaited {
		noteSkip(f, neverOfAge, now)
	}
	f.FirstSeenAt = timestamppb.New(firstSeen(s, digest, now))
	f.NewDigest = digest
}

// firstSeen returns the earliest time at which any stack saw a digest. The present time is rounded down to the minute,
// because a lookup runs some seconds after its scheduled time. Otherwise an image with a min_age of one day would be seconds
// too young on the next night.
func firstSeen(s *store.Snapshot, digest string, now time.Time) time.Time {
	first := now.Truncate(time.Minute)
	for _, record := range collection.AutoUpdates().All(s) {
		for _, f := range record.Tags {
			if f.NewDigest == digest && f.FirstSeenAt.AsTime().Before(first) {
				first = f.FirstSeenAt.AsTime()
			}
		}
	}
	return first
}

// noteNewerTags announces the newer tags if one of them has not been announced yet. After a failed lookup it keeps the
// stored list, so that no tag is announced twice.
func (r *Runner) noteNewerTags(record *skep.AutoUpdates, f *skep.FollowedTag, result *outdated.Result) {
	if result.Error != "" {
		return
	}
	newer := slices.Concat(result.NewerTags, []string{result.NextMajorTag, result.NewMajorTag})
	newer = slices.DeleteFunc(newer, func(name string) bool { return name == "" })
	if slices.ContainsFunc(newer, func(name string) bool { return !slices.Contains(f.NewerTags, name) }) {
		r.announce(record, newerTagsMessage(record.Stack, f.Tag, newer))
	}
	f.NewerTags = newer
}
