package stackcmd

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func TestImageUpdatesDecideTheExitStatus(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		update *skep.ImageUpdate
		status int
		want   string
	}{
		{&skep.ImageUpdate{}, command.ExitOK, "up to date"},
		{&skep.ImageUpdate{NewMajorTag: "17"}, command.ExitOK, "17 has a higher major number"},
		{&skep.ImageUpdate{NextMajorTag: "16", NewMajorTag: "17"}, command.ExitOK, "16 and 17 have higher major numbers"},
		{&skep.ImageUpdate{OtherFormTag: "12.0"}, command.ExitOK, "12.0 is a higher tag of another form"},
		{&skep.ImageUpdate{TagsCut: true}, command.ExitOK, "too many tags"},
		{&skep.ImageUpdate{TagRemoved: true}, command.ExitOK, "no longer this tag"},
		{&skep.ImageUpdate{DigestUnknown: true}, command.ExitOK, "it has no digest"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", NewMajorTag: "17"}, command.ExitChanges, "a new image for this tag; 17 has"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", Rejected: &skep.RejectedImage{}}, command.ExitOK, "the new image for this tag failed here on 1970-01-01"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", Rejected: &skep.RejectedImage{RolledBack: true}}, command.ExitOK, "was rolled back here on"},
		{&skep.ImageUpdate{NewerTags: []string{"1.24.7", "1.25.5"}}, command.ExitChanges, "1.24.7, 1.25.5"},
		{&skep.ImageUpdate{Gone: true, Stack: "git", LastNode: "web1"}, command.ExitChanges, "run this on web1"},
		{&skep.ImageUpdate{Error: "refused\x1b"}, command.ExitError, "service git_db: refused"},
		{&skep.ImageUpdate{Error: "no tags", NewDigest: "sha256:b"}, command.ExitError, "a lookup failed; a new image"},
	} {
		var out strings.Builder
		c.update.Service, c.update.Image = "git_db", "postgres:15@sha256:a"
		console := &output.Console{Out: &out, Err: &out}
		err := printImageUpdates(console, &skep.ListImageUpdatesResponse{Services: []*skep.ImageUpdate{c.update}})
		got := out.String()
		if command.ExitStatus(err) != c.status || !strings.Contains(got, c.want) || strings.Contains(got, "\x1b") {
			t.Errorf("%v: got status %d and:\n%s", c.update, command.ExitStatus(err), got)
		}
		if c.want != "up to date" && strings.Contains(got, "up to date") {
			t.Errorf("%v is shown as up to date", c.update)
		}
	}
}
