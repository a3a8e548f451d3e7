package cli

import (
	"strings"
	"testing"

	"skep/api/skep"
)

func TestImageUpdatesDecideTheExitStatus(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		update *skep.ImageUpdate
		status int
		want   string
	}{
		{&skep.ImageUpdate{}, ExitOK, "up to date"},
		{&skep.ImageUpdate{NewMajorTag: "17"}, ExitOK, "17 has a higher major number"},
		{&skep.ImageUpdate{NextMajorTag: "16", NewMajorTag: "17"}, ExitOK, "16 and 17 have higher major numbers"},
		{&skep.ImageUpdate{OtherFormTag: "12.0"}, ExitOK, "12.0 is a higher tag of another form"},
		{&skep.ImageUpdate{TagsCut: true}, ExitOK, "too many tags"},
		{&skep.ImageUpdate{TagRemoved: true}, ExitOK, "no longer this tag"},
		{&skep.ImageUpdate{DigestUnknown: true}, ExitOK, "it has no digest"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", NewMajorTag: "17"}, ExitChanges, "a new image for this tag; 17 has"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", Rejected: &skep.RejectedImage{}}, ExitOK, "the new image for this tag failed here on 1970-01-01"},
		{&skep.ImageUpdate{NewDigest: "sha256:b", Rejected: &skep.RejectedImage{RolledBack: true}}, ExitOK, "was rolled back here on"},
		{&skep.ImageUpdate{NewerTags: []string{"1.24.7", "1.25.5"}}, ExitChanges, "1.24.7, 1.25.5"},
		{&skep.ImageUpdate{Gone: true, Stack: "git", LastNode: "web1"}, ExitChanges, "run this on web1"},
		{&skep.ImageUpdate{Error: "refused\x1b"}, ExitError, "service git_db: refused"},
		{&skep.ImageUpdate{Error: "no tags", NewDigest: "sha256:b"}, ExitError, "a lookup failed; a new image"},
	} {
		var out strings.Builder
		c.update.Service, c.update.Image = "git_db", "postgres:15@sha256:a"
		err := newApp(Streams{Out: &out, Err: &out}, &connection{}).printImageUpdates(&skep.ListImageUpdatesResponse{Services: []*skep.ImageUpdate{c.update}})
		got := out.String()
		if ExitStatus(err) != c.status || !strings.Contains(got, c.want) || strings.Contains(got, "\x1b") {
			t.Errorf("%v: got status %d and:\n%s", c.update, ExitStatus(err), got)
		}
		if c.want != "up to date" && strings.Contains(got, "up to date") {
			t.Errorf("%v is shown as up to date", c.update)
		}
	}
}
