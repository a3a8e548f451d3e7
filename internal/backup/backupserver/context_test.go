package backupserver_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// addRevision records the services of the stack shop as they are.
func (f *fixture) addRevision(r *skep.StackRevision) {
	f.t.Helper()
	content := &skep.StackContent{}
	for svc := range f.Store.Read().Services.All() {
		if svc.Spec.Annotations.Labels[model.StackLabel] == "shop" {
			content.Services = append(content.Services, &skep.StackService{Spec: svc.Spec})
		}
	}
	r.Time, r.RecordId = timestamppb.Now(), fmt.Sprint(len(revision.List(f.Store.Read(), "shop")), time.Now())
	f.must(revision.Add(f.t.Context(), f.Store, "shop", r, content))
}

func succeeded() *skep.StackRevision {
	return &skep.StackRevision{Outcome: skep.StackRevision_SUCCEEDED}
}

// failUpdate adds a failed revision and its undo.
func (f *fixture) failUpdate(undo skep.StackRevision_Outcome) {
	f.addRevision(&skep.StackRevision{Outcome: skep.StackRevision_FAILED})
	f.addRevision(&skep.StackRevision{Outcome: undo, Rollback: true})
}

func (f *fixture) editService(name string, edit func(*api.ServiceSpec)) {
	f.Do(func(tx *store.Tx) error {
		svc, _ := tx.Services.Named(name)
		svc = proto.CloneOf(svc)
		edit(svc.Spec)
		return tx.Update(svc)
	})
}

// setCrashes restarts the task of the service db after some exits in a row.
func (f *fixture) setCrashes(n int) {
	f.Do(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get("db-a")
		t = proto.CloneOf(t)
		state.SetCrashes(t, n)
		t.Status.AppliedAt = timestamppb.Now()
		return tx.Update(t)
	})
}

func (f *fixture) lastContext() *skep.BackupContext {
	series := f.repository.series("data@a")
	return series[len(series)-1].Context
}

func TestSnapshotsRecordTheirStack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, during func(*fixture)
		want           *skep.BackedUpStack
	}{
		"a stack that works": {want: &skep.BackedUpStack{Revision: 1}},
		"after a harmless failure": {
			before: func(f *fixture) { f.failUpdate(skep.StackRevision_SUCCEEDED) }, want: &skep.BackedUpStack{Revision: 3},
		},
		"after a failed undo": {
			before: func(f *fixture) { f.failUpdate(skep.StackRevision_FAILED) },
			want:   &skep.BackedUpStack{Revision: 3, AfterFailedRollback: true},
		},
		"after a failed undo and a success": {
			before: func(f *fixture) { f.failUpdate(skep.StackRevision_FAILED); f.addRevision(succeeded()) },
			want:   &skep.BackedUpStack{Revision: 4},
		},
		"with an image that no deploy has set": {
			before: func(f *fixture) {
				f.editService("db", func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = "postgres:18" })
			},
			want: &skep.BackedUpStack{Revision: 1, Differs: true},
		},
		"while a deploy runs": {
			before: func(f *fixture) {
				f.Do(func(tx *store.Tx) error {
					return collection.Deploys().Put(tx, &skep.StackDeploy{Id: "d", Stack: "shop", Phase: skep.StackDeploy_WRITING})
				})
			},
			want: &skep.BackedUpStack{Revision: 1, Differs: true},
		},
		"with a whole deploy during the snapshot": {
			during: func(f *fixture) { f.addRevision(succeeded()) }, want: &skep.BackedUpStack{Revision: 2, Differs: true},
		},
	} {
		configured(t, name, shop, func(f *fixture) {
			f.addRevision(succeeded())
			if c.before != nil {
				c.before(f)
			}
			f.run(midStep)
			if c.during != nil {
				c.during(f)
			}
			f.pass(time.Hour)
			c.want.Name, c.want.DeployedAt = "shop", revision.Newest(revision.List(f.Store.Read(), "shop")).Time
			if got := f.lastContext(); len(got.GetStacks()) != 1 || !proto.Equal(got.Stacks[0], c.want) || len(got.Crashing) > 0 {
				f.t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestSnapshotsRecordACrashLoop(t *testing.T) {
	t.Parallel()
	for crashes, want := range map[int][]string{1: nil, 5: {"db"}} {
		configured(t, fmt.Sprint(crashes, " exits"), one, func(f *fixture) {
			f.setCrashes(crashes)
			f.run(time.Hour)
			if got := f.lastContext(); got == nil || !slices.Equal(got.Crashing, want) {
				f.t.Errorf("got %v, want %q", got, want)
			}
		})
	}
}

func TestContextDoesNotOutlastItsBackup(t *testing.T) {
	t.Parallel()
	configured(t, "an older leader saves the data", one, func(f *fixture) {
		f.run(time.Hour)
		result := coverage.Result(f.Store.Read(), "data@a")
		if result.Context == nil {
			f.t.Fatal("the result has no context")
		}
		result.SavedAt = timestamppb.Now()
		f.Do(func(tx *store.Tx) error { return collection.DataBackups().Put(tx, result) })
		if got := coverage.Result(f.Store.Read(), "data@a").Context; got != nil {
			f.t.Errorf("got %v", got)
		}
	})
}

func TestLastBackupBeforeACrashLoopIsKept(t *testing.T) {
	t.Parallel()
	configured(t, "although later runs of its day displace it", one, func(f *fixture) {
		f.hurried.Store(true)
		f.run(time.Hour)
		intact := f.repository.series("data@a")[0].Id
		f.pass(2*time.Hour - time.Second)
		for range 3 {
			f.setCrashes(5)
			f.pass(day)
		}
		if got := f.lastContext().BeforeCrash; got != intact || f.repository.series("data@a")[0].Id != intact {
			f.t.Errorf("the last backup names snapshot %q, want %s; the repository has %v", got, intact, f.repository.series("data@a"))
		}
	})
}
