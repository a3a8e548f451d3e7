package backupserver_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/backup/restore"
	"skep/store"
)

// clone starts a second swarm with the state that f has now and the same repository. restored is as after a recovery.
func (f *fixture) clone(restored bool) *fixture {
	other := newFixture(f.t, one)
	other.Store = store.NewFork(f.Store.Read(), store.Config{})
	other.leader.Store, other.repository = other.Store, f.repository
	if restored {
		f.must(backupserver.Suspend(f.t.Context(), other.Store))
	}
	other.lead()
	return other
}

func (f *fixture) expectSuperseded(want bool) {
	f.t.Helper()
	if got := coverage.Superseded(f.plan()); got != want {
		f.t.Errorf("superseded is %t with the plan %v", got, f.plan())
	}
}

// restorePlan returns the plan to restore the volume data.
func (f *fixture) restorePlan() (chosen *skep.BackupSnapshot, warnings string) {
	f.t.Helper()
	snapshots, err := f.leader.Snapshots(f.t.Context())
	f.must(err)
	plan := restore.Plan(f.Store.Read(), snapshots, nil, &skep.PlanVolumeRestoresRequest{Name: "data"})
	if len(plan.Restores) != 1 {
		f.t.Fatalf("got the plan %v", plan)
	}
	return plan.Restores[0].Data[0].Snapshot, strings.Join(plan.Warnings, "; ")
}

// expectDefault checks that a restore takes a snapshot with some size.
func (f *fixture) expectDefault(size uint64, warning string) {
	f.t.Helper()
	chosen, warnings := f.restorePlan()
	if chosen.GetSizeBytes() != size || !strings.Contains(warnings, warning) || warning == "" && warnings != "" {
		f.t.Errorf("got the snapshot %v with the warnings %q, want the size %d and %q", chosen, warnings, size, warning)
	}
}

// save runs a backup of data with some size.
func (f *fixture) save(size uint64) {
	f.t.Helper()
	f.setNodes(node{size: size})
	f.run(10 * time.Minute)
}

func TestOneSwarmWrites(t *testing.T) {
	t.Parallel()
	configured(t, "the old server returns after a recovery", one, func(old *fixture) {
		old.save(1)
		recovered := old.clone(true)
		recovered.hurried.Store(true)
		defer recovered.resign()
		old.must(recovered.control(skep.ControlBackupsRequest_RESUME))
		old.takeSteps()
		old.save(2)
		old.expectResult("has taken the repository over")
		old.expectSuperseded(true)
		recovered.expectDefault(1, "")
		old.pass(30 * day)
		old.expectSteps()
		recovered.expectResult("")
		if err := old.control(skep.ControlBackupsRequest_RUN); err == nil || !strings.Contains(err.Error(), "taken the repository over") {
			old.t.Errorf("got %v", err)
		}

		old.must(old.control(skep.ControlBackupsRequest_RESUME))
		old.pass(day)
		old.expectResult("")
		recovered.expectSuperseded(true)
	})
	configured(t, "the old server's check removes nothing", one, func(old *fixture) {
		recovered := old.clone(true)
		defer recovered.resign()
		old.must(recovered.control(skep.ControlBackupsRequest_RESUME))
		old.must(old.control(skep.ControlBackupsRequest_CHECK))
		old.pass(time.Hour)
		old.expectSteps()
		old.expectSuperseded(true)
	})
	configured(t, "the old server runs release 0.4.0", one, func(f *fixture) {
		f.save(1)
		f.resign()
		recovered := f.clone(true)
		defer recovered.resign()
		f.must(recovered.control(skep.ControlBackupsRequest_RESUME))
		f.repository.add(restic.Subject{DataID: "data@a", Name: "data", Hostname: "a"}, skep.BackupMethod_BACKUP_METHOD_PAUSED, time.Now().Add(day))
		recovered.expectDefault(1, "was made by another swarm")
		recovered.setNodes(node{released: true, size: 2, skew: 2 * day})
		recovered.run(10 * time.Minute)
		recovered.expectDefault(2, "")
	})
	configured(t, "a clone runs at the same time", one, func(f *fixture) {
		f.save(1)
		clone := f.clone(false)
		defer clone.resign()
		f.setNodes(node{size: 2})
		f.run(midStep)
		clone.takeSteps()
		clone.save(3)
		f.expectResult("")
		clone.expectSteps("save data", "state")
		clone.expectSuperseded(true)
		f.expectDefault(2, "was made by another swarm")
	})
	configured(t, "a manifest that was not recorded is the swarm's own", one, func(f *fixture) {
		f.fail("reply to manifest", errors.New("timeout"))
		for range 2 {
			f.save(1)
			f.expectResult("the run has no manifest: timeout")
		}
		f.fail("reply to manifest", nil)
		f.save(2)
		f.expectResult("")
	})
	configured(t, "a repository that is attached again", one, func(f *fixture) {
		f.save(1)
		f.must(f.control(skep.ControlBackupsRequest_DISABLE))
		if warnings := strings.Join(f.configure().Warnings, "; "); !strings.Contains(warnings, "the next run takes it over") {
			f.t.Errorf("got the warnings %q", warnings)
		}
		f.save(2)
		f.expectResult("")
		f.expectDefault(2, "")
	})
	configured(t, "nothing is written without the history", one, func(f *fixture) {
		f.fail("list", errors.New("unreachable"))
		f.save(1)
		f.expectSteps()
		f.expectResult("volume data: the leader cannot read the repository: unreachable")
	})
	configured(t, "a takeover that fails resumes nothing", one, func(f *fixture) {
		f.must(backupserver.Suspend(f.t.Context(), f.Store))
		f.fail("manifest", errors.New("denied"))
		if f.control(skep.ControlBackupsRequest_RESUME) == nil || !f.plan().Schedule.Suspended {
			f.t.Error("it was resumed")
		}
	})
}

func TestTakeoverDisownsTheOtherSwarm(t *testing.T) {
	t.Parallel()
	takeBack := func(f *fixture) {
		f.save(0)
		f.expectSuperseded(true)
		f.must(f.control(skep.ControlBackupsRequest_RESUME))
	}
	for name, restored := range map[string]bool{"a restored copy has saved": true, "a clone has saved": false} {
		configured(t, name, one, func(f *fixture) {
			f.save(1)
			ownRun := f.repository.history().LatestRun("swarm")
			other := f.clone(restored)
			defer other.resign()
			f.must(other.control(skep.ControlBackupsRequest_RESUME))
			other.save(2)
			takeBack(f)
			f.expectDefault(1, "was made by another swarm")
			if got := f.repository.history().LatestRun("swarm"); got != ownRun {
				f.t.Errorf("the latest run is %s, want %s", got, ownRun)
			}
			f.save(3)
			takeBack(other)
			other.expectDefault(2, "was made by another swarm")
			takeBack(f)
			f.expectDefault(3, "")
		})
	}
	configured(t, "an interrupted run stays the swarm's own", one, func(f *fixture) {
		other := f.clone(true)
		defer other.resign()
		f.fail("manifest", errors.New("timeout"))
		f.save(0) // only a manifest would record a size
		f.fail("manifest", nil)
		f.must(other.control(skep.ControlBackupsRequest_RESUME))
		other.expectDefault(0, "")
		other.save(2)
		takeBack(f)
		f.expectDefault(0, "was made by another swarm")
	})
	configured(t, "the old swarm is in a run", two, func(old *fixture) {
		old.save(1)
		recovered := old.clone(true)
		defer recovered.resign()
		old.run(time.Minute + midStep)
		old.must(recovered.control(skep.ControlBackupsRequest_RESUME))
		old.pass(time.Hour)
		for id, want := range map[string]bool{"data@a": false, "files@b": true, "swarm": true} {
			if series := old.repository.series(id); len(series) != 2 || series[1].Foreign != want {
				old.t.Errorf("got %v, want two of which the last has foreign=%t", series, want)
			}
		}
	})
}

func TestDrillNeverWrites(t *testing.T) {
	t.Parallel()
	configured(t, "resume and init", one, func(f *fixture) {
		f.save(1)
		drill := f.clone(true)
		defer drill.resign()
		f.must(backupserver.SetDrill(f.t.Context(), drill.Store, true))
		keys, err := backupserver.Keys(drill.Store.Read())
		f.must(err)
		refusals := []error{drill.control(skep.ControlBackupsRequest_RUN), drill.control(skep.ControlBackupsRequest_RESUME)}
		f.must(drill.control(skep.ControlBackupsRequest_DISABLE))
		_, err = drill.leader.ConfigureBackups(f.t.Context(), &skep.ConfigureBackupsRequest{Keys: keys})
		for _, err := range append(refusals, err) {
			if err == nil || !strings.Contains(err.Error(), "this swarm is a drill") {
				f.t.Errorf("got %v", err)
			}
		}
		f.save(2)
		f.expectResult("")

		f.must(backupserver.SetDrill(f.t.Context(), drill.Store, false))
		drill.configure()
	})
}

func TestAnotherClusterHasWrittenWithRelease04(t *testing.T) {
	t.Parallel()
	configured(t, "its snapshots stay, and are no default", one, func(f *fixture) {
		f.hurried.Store(true)
		const days = 12
		for today := range uint64(days) {
			f.setNodes(node{size: today})
			f.pass(day)
			f.repository.add(restic.Subject{DataID: "data@a", Name: "data", Hostname: "x"}, skep.BackupMethod_BACKUP_METHOD_PAUSED, time.Now())
			f.repository.add(restic.Subject{DataID: "production", Name: coverage.StateName}, skep.BackupMethod_BACKUP_METHOD_STATE, time.Now())
		}
		f.expectDefault(days-1, "was made by another swarm")
		series := f.repository.series("data@a")
		if theirs := slices.DeleteFunc(series, func(s *skep.BackupSnapshot) bool { return s.Mark != nil }); len(theirs) != days {
			f.t.Errorf("%d of %d snapshots are left", len(theirs), days)
		}
	})
}

func TestAnotherClusterHasDataOfTheSameName(t *testing.T) {
	t.Parallel()
	configured(t, "a recovery takes the swarm's own", one, func(f *fixture) {
		f.save(1)
		theirs := &skep.BackupMark{SwarmId: "other", Sequence: 1, Order: timestamppb.Now()}
		f.repository.add(restic.Subject{DataID: "data@x", Name: "data", Hostname: "x", Mark: theirs}, skep.BackupMethod_BACKUP_METHOD_PAUSED, time.Now())
		f.pass(time.Hour)
		recovered := f.clone(true)
		defer recovered.resign()
		recovered.Lose("a")
		recovered.expectDefault(1, "")
	})
}

func TestOrderIgnoresClocks(t *testing.T) {
	t.Parallel()
	configured(t, "a node's clock is set back", one, func(f *fixture) {
		for size, skew := range []time.Duration{400 * day, 0, -400 * day} {
			f.setNodes(node{size: uint64(size), skew: skew})
			f.run(10 * time.Minute)
			f.expectDefault(uint64(size), "")
		}
	})
}

func TestManifest(t *testing.T) {
	t.Parallel()
	configured(t, "lists what is not saved", "db a data; web b /srv/posts /srv/media skep.backup.paths=/srv/posts", func(f *fixture) {
		f.Deploy("blog c /srv/blog")
		f.save(7)
		f.expectResult("folder /srv/blog: service blog does not say")
		_, manifest, err := f.leader.LatestManifest(f.t.Context())
		f.must(err)
		var got []string
		for _, b := range manifest.GetData() {
			switch {
			case b.SnapshotId != "":
				got = append(got, b.Name+" saved")
			case b.SizeBytes == measuredSize && b.Exempt+b.Obstacle != "":
				got = append(got, b.Name+" measured")
			}
		}
		if want := []string{"/srv/blog measured", "/srv/posts saved", "data saved", "/srv/media measured", "@swarm saved"}; !slices.Equal(got, want) {
			f.t.Errorf("got %q, want %q", got, want)
		}
	})
	configured(t, "costs at most two starts of restic", two, func(f *fixture) {
		// Release 0.4.0 saves the state and commits it. Unless the check has failed, it then forgets and lists.
		for _, released := range []int32{4, 2} {
			f.starts.Store(0)
			f.save(1)
			if f.expectResult(""); f.starts.Load() > released+2 {
				f.t.Errorf("the leader has started restic %d times, and release 0.4.0 %d times", f.starts.Load(), released)
			}
			f.fail("check", errors.New("damaged"))
			f.must(f.control(skep.ControlBackupsRequest_CHECK))
			f.pass(10 * time.Minute)
		}
	})
	configured(t, "a snapshot that the repository lacks is no backup", one, func(f *fixture) {
		f.repository.add(restic.Subject{DataID: "data@a", Name: "data", Hostname: "a"}, skep.BackupMethod_BACKUP_METHOD_PAUSED, time.Now())
		f.fail("store data", errors.New("in another folder"))
		f.save(1)
		f.expectResult("volume data: its snapshot is not in the leader's repository")
	})
}

func TestShrunkenData(t *testing.T) {
	t.Parallel()
	const full = 10 << 20
	warning := func(f *fixture) string { return coverage.Status(f.Store.Read(), time.Now())[0].Warning }
	hasFull := func(f *fixture) bool {
		return slices.ContainsFunc(f.repository.series("data@a"), func(s *skep.BackupSnapshot) bool { return s.GetSizeBytes() == full })
	}
	configured(t, "is reported for a week, and kept for a month", one, func(f *fixture) {
		f.hurried.Store(true)
		f.save(full)
		f.save(0)
		f.expectResult("")
		f.expectDefault(0, "the last full one is 00000002")
		f.pass(6 * day)
		if got := warning(f); !strings.Contains(got, "from 10MiB to 0B") {
			f.t.Errorf("got the warning %q", got)
		}
		f.pass(24 * day)
		if warning(f) != "" || !hasFull(f) {
			f.t.Errorf("got the warning %q, and the snapshots %v", warning(f), f.repository.series("data@a"))
		}
		if f.pass(3 * day); hasFull(f) {
			f.t.Error("the full snapshot is kept for ever")
		}
	})
	configured(t, "is not reported once it is back, or if it was small", one, func(f *fixture) {
		for _, sizes := range [][]uint64{{1000, 0}, {full, full / 10}, {full, 0, full}} {
			for _, size := range sizes {
				f.save(size)
			}
			if warning(f) != "" {
				f.t.Errorf("got %q after %v", warning(f), sizes)
			}
		}
	})
}

// The repository begins with what release 0.4.0 has kept of half a year.
func TestAYearAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	configured(t, "default retention", one, func(f *fixture) {
		f.hurried.Store(true)
		for _, age := range []int{154, 123, 93, 62, 32, 20, 13, 7, 6, 5, 4, 3, 2, 1} {
			at := time.Now().Add(3*time.Hour - time.Duration(age)*day)
			f.repository.add(restic.Subject{DataID: "data@a", Name: "data", Hostname: "a"}, skep.BackupMethod_BACKUP_METHOD_PAUSED, at)
		}
		f.repository.add(restic.Subject{DataID: "gone", Name: "other"}, skep.BackupMethod_BACKUP_METHOD_PAUSED, time.Now().Add(-200*day))
		if chosen, _ := f.restorePlan(); time.Since(chosen.Time.AsTime()) > day {
			f.t.Errorf("got the default %v", chosen)
		}
		for today := range uint64(366) {
			f.setNodes(node{size: today, released: today < 10})
			f.pass(day)
			f.expectResult("")
			f.expectDefault(today, "")
			series := f.repository.series("data@a")
			if oldest := time.Since(series[0].Time.AsTime()); len(series) > 17 || oldest < 120*day || oldest > 186*day {
				f.t.Fatalf("on day %d, there are %d snapshots, and the oldest has the age %v", today, len(series), oldest)
			}
		}
		var got []string
		for _, s := range f.repository.series("data@a") {
			got = append(got, s.Time.AsTime().Format("01-02"))
		}
		want := strings.Fields("07-31 08-31 09-30 10-31 11-30 12-10 12-17 12-24 12-25 12-26 12-27 12-28 12-29 12-30 12-31")
		if manifests := len(f.repository.history().Manifests); !slices.Equal(got, want) || manifests != len(want) {
			f.t.Errorf("kept %q with %d manifests, want %q", got, manifests, want)
		}
		if len(f.repository.series("gone")) != 1 {
			f.t.Error("the snapshot of data that is gone was removed")
		}
	})
}
