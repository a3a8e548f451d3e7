package autoupdateserver

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/sys/escape"
	"skep/store"
)

// keptNews limits the messages in a record. The receivers take them within seconds.
const keptNews = 20

// announce stores a message, which package notify then sends.
func (r *Runner) announce(record *skep.AutoUpdates, m *skep.Notification) {
	m.Id, m.Event, m.Time = r.NewID(), skep.Notification_NEWS, timestamppb.New(r.Now().Truncate(time.Second))
	record.News = append(record.News, m)
	record.News = record.News[max(0, len(record.News)-keptNews):]
}

// announceOnce announces a failure only once for each image. It is for failures that have not touched the stack, which may
// recur at every turn.
func (r *Runner) announceOnce(record *skep.AutoUpdates, f *skep.FollowedTag, m *skep.Notification) {
	if f.AnnouncedDigest == f.NewDigest {
		return
	}
	f.AnnouncedDigest = f.NewDigest
	r.announce(record, m)
}

func newerTagsMessage(stack, tag string, newer []string) *skep.Notification {
	p := &skep.Problem{
		Id: "newer-tag/" + stack + "/" + tag, Severity: skep.Problem_NOTE, Stack: stack,
		What: escape.Line(fmt.Sprintf("stack %s follows %s, and its registry has %s", stack, tag, strings.Join(newer, ", "))),
		Next: "Skep never changes a tag: read the release notes, put the tag into the Compose file, and run 'swarmctl up'",
	}
	return &skep.Notification{Problem: p, Text: "Newer tag: " + p.What + "\nNext: " + p.Next}
}

func outcomeMessage(s *store.Snapshot, u *skep.UnattendedUpdate) *skep.Notification {
	cause, log := status.UpdateFailure(s, u)
	p := &skep.Problem{
		Id: "update-result/" + u.Stack, Severity: skep.Problem_NOTE, Stack: u.Stack,
		What: "the automatic update of stack " + u.Stack + " " + resultText(s, u), Why: fmt.Sprintf("%.600s", cause), Next: nextText(s, u),
	}
	title := "Note: "
	switch {
	case hasFailed(u):
		title, p.Severity = "Warning: ", skep.Problem_WARNING
	case u.Outcome == skep.UnattendedUpdate_UPDATED:
		title = "Updated: "
		if cause != "" { // it is a warning
			title, p.Severity = "Warning: ", skep.Problem_WARNING
		}
	}
	lines := []string{title + p.What, "Images: " + status.UpdateChanges(s, u)}
	if p.Why != "" {
		lines = append(lines, "Why: "+p.Why)
	}
	for _, line := range log {
		lines = append(lines, "| "+line)
	}
	if p.Next != "" {
		lines = append(lines, "Next: "+p.Next)
	}
	return &skep.Notification{Problem: p, Text: strings.Join(lines, "\n")}
}

// resultText completes a sentence whose subject is an update that has ended.
func resultText(s *store.Snapshot, u *skep.UnattendedUpdate) string {
	switch u.Outcome {
	case skep.UnattendedUpdate_UPDATED:
		return fmt.Sprintf("has succeeded as revision %d", u.Revision)
	case skep.UnattendedUpdate_UNCHANGED:
		return "has failed, and changed nothing"
	case skep.UnattendedUpdate_UNDONE:
		if len(sparedBy(s, u)) > 0 {
			return "has failed, and was only partly undone"
		}
		return "has failed, and was undone"
	case skep.UnattendedUpdate_RETURNED:
		return "has failed, and was undone with its data"
	case skep.UnattendedUpdate_SUPERSEDED:
		return "has given way to another operation"
	}
	return "has failed, and could not be undone"
}

// outcomeText is resultText with the cause.
func outcomeText(s *store.Snapshot, u *skep.UnattendedUpdate) string {
	cause, _ := status.UpdateFailure(s, u)
	if cause == "" {
		return resultText(s, u)
	}
	return fmt.Sprintf("%s: %.300s", resultText(s, u), cause)
}

func nextText(s *store.Snapshot, u *skep.UnattendedUpdate) string {
	spared := sparedBy(s, u)
	switch {
	case len(spared) > 0:
		return "check " + strings.Join(spared, ", ") + ", where the new image stays; to take that back too, run '" + u.Command + "'"
	case u.Outcome == skep.UnattendedUpdate_UPDATED && u.Command != "":
		return "to take it back, run '" + u.Command + "'"
	case u.ImageFailed:
		return "nothing; this image is not tried again, but later ones are"
	case hasFailed(u):
		return "fix the cause; the update is tried again at its next scheduled time"
	}
	return ""
}
