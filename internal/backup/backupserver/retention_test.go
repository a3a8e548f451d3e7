package backupserver_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/testing/testhost"
)

// defaultRetention returns the retention if the operator has chosen nothing.
func defaultRetention(t *testing.T) (keep *skep.BackupRetention) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, one)
		f.lead()
		defer f.resign()
		f.configure()
		keep = f.plan().Keep
	})
	return keep
}

func TestDefaultRetentionInARealRepository(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("restic"); err != nil {
		testhost.Lacks(t, "restic")
	}
	snapshots := []struct {
		time string
		kept bool
	}{
		{"2025-06-30 15:00:00", true}, // a Monday: the first day, week and month
		{"2025-06-29 16:00:00", true}, // the second day and week
		{"2025-06-29 15:30:00", true}, // within 24 hours
		{"2025-06-29 14:30:00", false},
		{"2025-06-28 12:00:00", true},
		{"2025-06-27 12:00:00", true},
		{"2025-06-26 12:00:00", true},
		{"2025-06-25 12:00:00", true},
		{"2025-06-24 12:00:00", true}, // the seventh day
		{"2025-06-23 12:00:00", false},
		{"2025-06-22 12:00:00", true},
		{"2025-06-15 12:00:00", true}, // the fourth week
		{"2025-06-08 12:00:00", false},
		{"2025-05-31 12:00:00", true},
		{"2025-04-30 12:00:00", true},
		{"2025-03-31 12:00:00", true},
		{"2025-02-28 12:00:00", true},
		{"2025-01-31 12:00:00", true}, // the sixth month
		{"2024-12-31 12:00:00", false},
	}
	location := &skep.BackupRepository{Location: filepath.Join(t.TempDir(), "repository"), Password: "a-long-password"}
	repository := restic.Repository{BackupRepository: location}
	if err := repository.Create(t.Context()); err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, s := range snapshots {
		saveAt(t, location, "data", s.time)
		if s.kept {
			want = append(want, s.time)
		}
	}

	history, err := repository.History(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expired := history.Expired(restic.Retention{SwarmID: "swarm", DataIDs: []string{"data"}, Keep: defaultRetention(t), Zone: time.UTC})
	if err := repository.Forget(t.Context(), expired); err != nil {
		t.Fatal(err)
	}
	left, err := repository.Snapshots(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range slices.Backward(left) {
		got = append(got, s.Time.AsTime().Format(time.DateTime))
	}
	if !slices.Equal(got, want) {
		t.Errorf("kept %q,\nwant %q", got, want)
	}
}

// saveAt adds a whole snapshot as release 0.4.0 made them, with a time in the past.
func saveAt(t *testing.T, r *skep.BackupRepository, dataID, at string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "restic", "backup", "--no-cache", "--stdin",
		"--time", at, "--host", dataID, "--tag", "skep,whole,method=paused")
	c.Env = []string{"TZ=UTC", "TMPDIR=" + os.TempDir(), "RESTIC_REPOSITORY=" + r.Location, "RESTIC_PASSWORD=" + r.Password}
	c.Stdin = strings.NewReader("rows")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
