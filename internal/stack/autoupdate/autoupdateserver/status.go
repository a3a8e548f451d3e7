package autoupdateserver

import (
	"fmt"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/status"
	"skep/internal/service/describe"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/stack/lookup"
	"skep/store"
)

// Status describes the last and the next automatic updates of a stack. It returns nil if the stack asks for none.
func Status(s *store.Snapshot, stack string, now time.Time) *skep.AutoUpdateStatus {
	tags := tagsOf(s, stack)
	if len(tags) == 0 {
		return nil
	}
	report, last := &skep.AutoUpdateStatus{}, lookup.UpdateOf(s, stack)
	if isUpdating(s, stack) {
		report.Next = []string{"running now: " + status.UpdateChanges(s, last)}
		return report
	}
	if last != nil {
		report.LastAt, report.Last = last.PhaseSince, lastText(s, last)
	}
	for _, t := range tags {
		record := status.AutoUpdatesOf(s, stack)
		text := t.name + " " + forecast(s, t, record, now)
		if obstacle := deployserver.LastingObstacle(s, stack, t.serviceNames()); obstacle != "" {
			text += "; if it fails, its data cannot return automatically, because " + obstacle
		}
		if newer := entryOf(record, t.name).GetNewerTags(); len(newer) > 0 {
			text += "; newer tags: " + strings.Join(newer, ", ")
		}
		report.Next = append(report.Next, text)
	}
	return report
}

func (t *tag) serviceNames() (names []string) {
	for _, svc := range t.services {
		names = append(names, store.NameOf(svc))
	}
	return names
}

// lastText describes an update that has ended. It has the whole cause, whose end says what has become of the data.
func lastText(s *store.Snapshot, u *skep.UnattendedUpdate) string {
	text := status.UpdateChanges(s, u) + " " + resultText(s, u)
	if cause, _ := status.UpdateFailure(s, u); cause != "" {
		text += ": " + cause
	}
	if status.AutoUpdatesOf(s, u.Stack).GetAwaitsOwner() && u.Command != "" {
		text += "; '" + u.Command + "' takes it back"
	}
	return text
}

// forecast says what the next turn of a tag would do if nothing changed. record may be nil.
func forecast(s *store.Snapshot, t *tag, record *skep.AutoUpdates, now time.Time) string {
	if featuregate.RecordedRelease(s) == 0 {
		return "waits until every manager runs this release: run 'swarmctl cluster upgrade'"
	}
	f := entryOf(record, t.name)
	if f.GetLookedUpAt() == nil || f.Deployed != t.deployed() {
		return "at " + t.format(t.scheduled.Next(now)) + ", if it has a new image"
	}
	next := turn{tag: t, snapshot: s, record: record, stored: f, now: now, due: f.DueAt.AsTime(), decidedAt: now}
	if f.DueAt == nil {
		next.due = t.turns(f).Next(now)
		next.decidedAt = next.due
	}
	decision, reason := next.decide()
	if decision == nothingToDeploy && next.noBackup() != "" { // the owner can fix that before there is an image
		decision, reason = skip, next.noBackup()
	}
	switch decision {
	case skip, retry:
		return fmt.Sprintf("would be skipped at %s, because %s", t.format(next.decidedAt), reason)
	case wait:
		return fmt.Sprintf("at %s; %s", t.format(t.daily.Next(next.ofAgeAt().Add(-time.Second))), reason)
	case update:
		text := fmt.Sprintf("at %s, to the image %s", t.format(next.decidedAt), describe.ShortDigest(f.NewDigest))
		if f.SkipReason != "" {
			text += "; last time, " + f.SkipReason
		}
		return text
	}
	return fmt.Sprintf("at %s, if it has a new image; %s", t.format(next.decidedAt), reason)
}
