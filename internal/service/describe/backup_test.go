package describe

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

func TestLastBackupShowsTheWeakest(t *testing.T) {
	t.Parallel()
	old := &skep.DataBackup{SavedAt: &timestamppb.Timestamp{Seconds: 1}, SizeBytes: 1024}
	recent := &skep.DataBackup{SavedAt: &timestamppb.Timestamp{Seconds: 2}, SizeBytes: 1024}
	for want, backups := range map[string][]*skep.DataBackup{
		"2KiB":           {recent, old, {Exempt: "a cache"}},
		"2 of 3 saved":   {old, {}, recent},
		"1 of 3 missing": {old, {Overdue: true}, recent},
		"2 of 3 missing": {old, {}, {Error: "no space"}},
		"1 of 2 missing": {old, {SavedAt: recent.SavedAt, Error: "no space"}},
	} {
		if at, text := LastBackup(backups, true); at != old.SavedAt || !strings.HasPrefix(text, want) {
			t.Errorf("got %v, %q; want %q", at, text, want)
		}
	}
}

func TestLastBackupOfNewDataIsNoFailure(t *testing.T) {
	t.Parallel()
	if at, text := LastBackup([]*skep.DataBackup{{}, {}}, true); at != nil || !strings.HasPrefix(text, "none yet") {
		t.Errorf("got %v, %q", at, text)
	}
}
