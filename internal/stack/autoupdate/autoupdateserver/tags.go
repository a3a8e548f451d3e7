package autoupdateserver

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/sys/cron"
	"skep/store"
)

// tag is an image that a stack follows.
type tag struct {
	// name is as in a FollowedTag.
	name string
	// primary is the first service, by name, that asks for updates. Its settings apply to all services of the tag.
	primary *api.Service
	// services all have the image, and move together.
	services []*api.Service

	// The schedule's text is stored as in a FollowedTag. Its parsed form is scheduled, and daily has the same times of day
	// on every day of the week.
	schedule         string
	zone             *time.Location
	scheduled, daily *cron.Schedule
	minAge           time.Duration
}

// tagsOf returns the tags that a stack follows, sorted by name.
func tagsOf(s *store.Snapshot, stack string) (tags []*tag) {
	services := lookup.ServicesOf(s, stack)
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	for _, primary := range services {
		if !state.HasAutoUpdates(primary.GetSpec()) || slices.ContainsFunc(tags, func(t *tag) bool { return t.name == tagOf(imageOf(primary)) }) {
			continue
		}
		t, err := newTag(s, primary)
		if err != nil { // only a leader of 0.12.0 has stored such labels
			continue
		}
		for _, svc := range services {
			if tagOf(imageOf(svc)) == t.name && followsTag(svc) {
				t.services = append(t.services, svc)
			}
		}
		tags = append(tags, t)
	}
	slices.SortFunc(tags, func(a, b *tag) int { return strings.Compare(a.name, b.name) })
	return tags
}

func newTag(s *store.Snapshot, primary *api.Service) (*tag, error) {
	policy := state.UpdatePolicyOf(primary.GetSpec().GetAnnotations().GetLabels())
	zone, err := cron.Zone(cmp.Or(policy.Timezone, coverage.Plan(s).GetSchedule().GetTimezone()))
	if err != nil {
		return nil, err
	}
	times, err := policy.Times(zone, coverage.StateID(s))
	if err != nil {
		return nil, err
	}
	minAge, err := policy.Age()
	if err != nil {
		return nil, err
	}
	return &tag{
		name: tagOf(imageOf(primary)), primary: primary, schedule: policy.Schedule + " " + zone.String(),
		zone: zone, scheduled: times, daily: times.Daily(), minAge: minAge,
	}, nil
}

func imageOf(svc *api.Service) string { return svc.GetSpec().GetTask().GetContainer().GetImage() }

// deployed returns the different images that the services of a tag have.
func (t *tag) deployed() string {
	images := []string{imageOf(t.primary)}
	for _, svc := range t.services {
		images = append(images, imageOf(svc))
	}
	slices.Sort(images)
	return strings.Join(slices.Compact(images), " ")
}

// imagesWith returns the tag's image with the given digest for each service that has another image, keyed by service name.
func (t *tag) imagesWith(digest string) map[string]string {
	images := map[string]string{}
	for _, svc := range t.services {
		if image := writtenTag(imageOf(svc)) + "@" + digest; image != imageOf(svc) {
			images[store.NameOf(svc)] = image
		}
	}
	return images
}

// isIn reports whether u, which may be nil, updates the tag.
func (t *tag) isIn(u *skep.UnattendedUpdate) bool {
	return slices.ContainsFunc(t.services, func(svc *api.Service) bool { return u.GetImages()[store.NameOf(svc)] != "" })
}

// writtenTag returns an image without its digest.
func writtenTag(image string) string {
	written, _, _ := strings.Cut(image, "@")
	return written
}

// tagOf returns the usual spelling of an image's tag, such as "postgres:latest".
func tagOf(image string) string {
	named, err := reference.ParseDockerRef(writtenTag(image))
	if err != nil {
		return writtenTag(image)
	}
	return reference.FamiliarString(named)
}

// followsTag reports whether the files leave the digest of a service to its registry.
func followsTag(svc *api.Service) bool {
	hasDigestInFiles := strings.Contains(svc.GetSpec().GetAnnotations().GetLabels()[state.StackImageLabel], "@")
	return !hasDigestInFiles && !state.IsShipped(imageOf(svc)) && !state.IsOneOff(svc.GetSpec())
}

// turns returns the times at which the table decides on a tag.
func (t *tag) turns(f *skep.FollowedTag) *cron.Schedule {
	if f.EveryNight {
		return t.daily
	}
	return t.scheduled
}

// format returns a time as the clock of the tag's schedule shows it.
func (t *tag) format(at time.Time) string { return at.In(t.zone).Format("Mon 2006-01-02 15:04 MST") }

// entryOf returns the stored state of a tag, or nil. record may be nil.
func entryOf(record *skep.AutoUpdates, name string) *skep.FollowedTag {
	for _, f := range record.GetTags() {
		if f.Tag == name {
			return f
		}
	}
	return nil
}

// hasCome reports whether a scheduled time lies in the interval (since, now].
func hasCome(times *cron.Schedule, since, now time.Time) bool {
	next := times.Next(since)
	return !next.IsZero() && !next.After(now)
}
