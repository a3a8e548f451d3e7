package backupserver_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// saveAtRisk repeats the request for a backup that needs the data of the service db, as a deploy does.
func (f *fixture) saveAtRisk(deployID string, byDeployUser bool) coverage.DeployBackupResult {
	f.t.Helper()
	request := coverage.DeployBackup{Stack: "shop", DeployID: deployID, ByDefault: true, ByDeployUser: byDeployUser, AtRisk: []string{"db"}}
	for range 100 {
		result, err := f.leader.BackUpForDeploy(f.t.Context(), request)
		if f.must(err); result.Done {
			return result
		}
		f.pass(time.Minute)
	}
	f.t.Fatalf("the backup does not end: %v", f.plan())
	return coverage.DeployBackupResult{}
}

func TestBackupOfTheServicesAtRisk(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	const database = "db a data" + inShop
	expectSaved := func(f *fixture, omission string) {
		f.t.Helper()
		result := f.saveAtRisk("1", false)
		isComplete := result.Omissions == ""
		if result.Failure != "" || !slices.Equal(result.Services, []string{"db"}) || isComplete != (omission == "") || !strings.Contains(result.Omissions, omission) {
			f.t.Errorf("got %+v, want the omission %q", result, omission)
		}
		if series := f.repository.series("data@a"); len(series) != 1 || series[0].Context.GetUpdateOf() != "shop" {
			f.t.Errorf("got the snapshots %v", series)
		}
	}
	expectFailure := func(f *fixture, reason string) {
		f.t.Helper()
		if result := f.saveAtRisk("1", false); len(result.Services) > 0 || !strings.Contains(result.Failure, reason) {
			f.t.Errorf("got %+v, want the failure %q", result, reason)
		}
	}
	configured(t, "does without the data of another service", database+"; web b files"+inShop, func(f *fixture) {
		f.fail("read files", broken)
		expectSaved(f, "volume files: broken")
	})
	configured(t, "does without the labels of another service", database+"; media a /srv/media"+inShop, func(f *fixture) {
		expectSaved(f, "folder /srv/media")
	})
	configured(t, "needs their own data", database+"; web b files"+inShop, func(f *fixture) {
		f.fail("read data", broken)
		expectFailure(f, "volume data: broken")
	})
	configured(t, "needs their own labels", "db a data /srv/media"+inShop, func(f *fixture) {
		expectFailure(f, "deploy new labels first")
		f.expectSteps()
	})
	configured(t, "needs the manifest", database, func(f *fixture) {
		f.fail("manifest", broken)
		expectFailure(f, "no manifest")
	})
	configured(t, "saves the files of a database that is down", dumped+inShop, func(f *fixture) {
		f.Do(func(tx *store.Tx) error { return tx.Remove(store.KindTask, "db-a") })
		expectSaved(f, "")
		f.expectResult("")
		f.run(time.Hour) // any other run reports that there is no dump
		f.expectResult("no task of service db is running")
	})
	configured(t, "saves the files of a database whose dump fails", dumped+inShop, func(f *fixture) {
		f.fail("enter db-a", broken)
		expectSaved(f, "")
	})
	for name, services := range map[string]string{
		"an excluded volume":        dumped + " skep.backup.exclude=data",
		"a folder that is left out": "db a /srv/db skep.backup.paths= skep.backup.command=dump",
	} {
		configured(t, "needs the dump of "+name+" that is down", services+inShop, func(f *fixture) {
			f.Do(func(tx *store.Tx) error {
				task, _ := tx.Tasks.Get("db-a")
				task = proto.CloneOf(task)
				task.Status.State = api.TaskState_STARTING
				return tx.Update(task)
			})
			expectFailure(f, "no task of service db is running")
		})
		configured(t, "needs the dump of "+name, services+inShop, func(f *fixture) {
			f.fail("enter db-a", broken)
			expectFailure(f, "broken")
		})
	}
	configured(t, "needs some data of a service that is excluded meanwhile", database+"; web b files"+inShop, func(f *fixture) {
		_, err := f.leader.BackUpForDeploy(f.t.Context(), coverage.DeployBackup{Stack: "shop", DeployID: "1", ByDefault: true, AtRisk: []string{"db"}})
		f.must(err)
		f.editService("db", func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.BackupLabel] = state.BackupOff })
		f.pass(time.Hour)
		expectFailure(f, "changed during the run")
	})
	configured(t, "makes no second run if the storage is down", dumped+inShop, func(f *fixture) {
		f.fail("list", broken)
		expectFailure(f, "broken")
		if runs := f.plan().Schedule.Runs; len(runs) != 1 {
			f.t.Errorf("got the runs %v", runs)
		}
	})
}

func TestBackupOfAServiceAtRiskNeedsItsDependencies(t *testing.T) {
	t.Parallel()
	const services = "db a data" + inShop + "; store b rows skep.backup.command=dump" + inShop
	// failDump makes db depend on a service whose dump fails.
	failDump := func(f *fixture) {
		db, _ := f.Store.Read().Services.Named("db")
		content := &skep.StackContent{Services: []*skep.StackService{{Spec: db.Spec, DependsOn: []*skep.StackDependency{{Service: "store"}}}}}
		first := succeeded()
		first.Time, first.RecordId = timestamppb.Now(), "first"
		f.must(revision.Add(f.t.Context(), f.Store, "shop", first, content))
		f.fail("enter store-b", errors.New("broken"))
	}
	configured(t, "as files", services, func(f *fixture) {
		failDump(f)
		if result := f.saveAtRisk("1", false); !slices.Equal(result.Services, []string{"db", "store"}) || result.Omissions != "" {
			f.t.Errorf("got %+v", result)
		}
	})
	configured(t, "or it fails", services, func(f *fixture) {
		failDump(f)
		f.fail("read rows", errors.New("unreadable"))
		if result := f.saveAtRisk("1", true); len(result.Services) > 0 || !strings.Contains(result.Failure, "volume rows: unreadable") {
			f.t.Errorf("got %+v", result)
		}
	})
}

func TestSizeOfABackupForADeploy(t *testing.T) {
	t.Parallel()
	configured(t, "is measured until it is known", "db a data skep.backup.command=dump"+inShop+"; web b files"+inShop, func(f *fixture) {
		expect := func(want uint64) {
			r, err := f.leader.CheckUpdateBackup(f.t.Context(), &skep.CheckUpdateBackupRequest{Stack: "shop", OnlySize: true})
			if f.must(err); r.GetSizeBytes() != want {
				f.t.Errorf("got %v, want %d", r, want)
			}
		}
		expect(2 * measuredSize)
		f.setNodes(node{size: 5})
		f.run(time.Hour, "files")
		expect(measuredSize + 5)
	})
}

func TestBackupsOfDeployUsersDisplaceNoOther(t *testing.T) {
	t.Parallel()
	configured(t, "whatever the retention", "db a data"+inShop, func(f *fixture) {
		f.hurried.Store(true)
		plan := f.plan()
		plan.Keep = &skep.BackupRetention{Last: 1}
		f.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
		f.addRevision(succeeded())
		adminsRevision := revision.Newest(revision.List(f.Store.Read(), "shop")).Number
		f.saveAtRisk("admin", false)
		f.run(time.Minute)
		for i := range revision.Kept + 1 {
			f.addRevision(succeeded())
			f.saveAtRisk(fmt.Sprint(i), true)
		}
		for _, dataID := range []string{"data@a", "swarm"} {
			var got []bool
			for _, s := range f.repository.series(dataID) {
				got = append(got, s.Context.GetByDeployUser())
			}
			if want := []bool{false, false, true, true, true}; !slices.Equal(got, want) {
				f.t.Errorf("%s: the snapshots are those of a deploy user: %v, want %v", dataID, got, want)
			}
		}
		if oldest := revision.All(f.Store.Read(), "shop")[0]; oldest.Number != adminsRevision {
			f.t.Errorf("the oldest revision is %v, want %d", oldest, adminsRevision)
		}
	})
}
