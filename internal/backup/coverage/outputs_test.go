package coverage_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const dump, inX, inY = " skep.backup.command=dump", " " + model.StackLabel + "=x", " " + model.StackLabel + "=y"

func TestOutputHasAnIdentityOfItsOwn(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a data"+dump+"; web a files; report a files:ro"+dump+"; stats a files:ro"+dump)
	seen := map[string]string{}
	for range 2 {
		for _, i := range coverage.All(s.Store.Read()) {
			if other, taken := seen[i.Id]; taken {
				t.Errorf("%s on %s has the identity of %s", i.Name, i.Hostname, other)
			}
			seen[i.Id] = i.Name
		}
		s.FailOver("a", "b")
	}
}

func TestNoStackShortensThePauseOfAnother(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a x_data"+inX+"; web a x_data y_files skep.backup.max-pause=1ms"+inY)
	if got := coverage.PauseLimit(coverage.Items(s.Store.Read())); got != 30*time.Second {
		t.Errorf("got %v", got)
	}
}

func TestResultOfRelease04BelongsToTheOutput(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a data"+dump+"; web a files; report a files:ro"+dump)
	for _, id := range []string{"data@a", "files@a"} {
		result := &skep.DataBackup{Id: id, SavedAt: timestamppb.Now(), Method: skep.BackupMethod_BACKUP_METHOD_OUTPUT}
		plan := &skep.BackupPlan{Schedule: &skep.JobSchedule{}}
		s.Do(func(tx *store.Tx) error {
			return errors.Join(collection.DataBackups().Put(tx, result), collection.BackupPlans().Put(tx, plan))
		})
	}
	for _, b := range coverage.Status(s.Store.Read(), time.Now()) {
		saved := b.SavedAt != nil
		if saved != (b.Name == "output:db") || (b.CoveredBy != "") != (b.Name == "data") {
			t.Errorf("got %v", b)
		}
	}
	claim := coverage.Items(s.Store.Read())[0].Claims[0]
	if got := coverage.RestoreAdvice(s.Store.Read(), claim, time.Now()); !strings.Contains(got, "its dump output:db") {
		t.Errorf("got the advice %q", got)
	}
}

func TestFilesReplaceNoOutputThatIsTheOnlyBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mounts             string
		hasAnonymous, want bool
	}{
		"a volume":                       {mounts: "data", want: true},
		"a listed folder":                {mounts: "/srv/db skep.backup.paths=/srv/db", want: true},
		"a volume and an excluded one":   {mounts: "data logs skep.backup.exclude=logs", want: true},
		"an excluded volume and scripts": {mounts: "data /srv/init skep.backup.exclude=data skep.backup.paths=/srv/init"},
		"a folder that is not listed":    {mounts: "/srv/db skep.backup.paths="},
		"an anonymous volume":            {hasAnonymous: true},
		"an anonymous and a named one":   {mounts: "settings", hasAnonymous: true},
	} {
		s := backuptest.New(t, "db a skep.backup.command=dump "+c.mounts)
		if c.hasAnonymous {
			mounts := []*skep.WritableMount{{Source: "0a1b", Target: "/data", Anonymous: true}}
			report := &skep.VolumeReport{Containers: []*skep.TaskContainer{{TaskId: "db-a", Mounts: mounts}}, Incomplete: true}
			s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
		}
		all := coverage.All(s.Store.Read())
		if got := all[len(all)-1].CanBeSavedAsFiles(s.Store.Read()); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
