package stackserver

import (
	"fmt"
	"slices"
	"testing"

	"github.com/opencontainers/go-digest"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/history"
	"skep/internal/stack/stacktest"
	"skep/store"
	"skep/store/revision"
)

func pinnedService(name, tag, version string) *skep.StackService {
	container := &api.ContainerSpec{Image: tag + "@" + digest.FromString(version).String()}
	return &skep.StackService{Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name}, Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
	}}
}

// addRevision adds a rollback, or a deploy if restores is 0.
func addRevision(t *testing.T, to *store.Store, restores uint64, services ...*skep.StackService) {
	t.Helper()
	r := &skep.StackRevision{
		RecordId: fmt.Sprint("r", len(revision.List(to.Read(), "app"))), Outcome: skep.StackRevision_SUCCEEDED,
		Rollback: restores != 0, Restores: restores,
	}
	if err := revision.Add(t.Context(), to, "app", r, &skep.StackContent{Services: services}); err != nil {
		t.Fatal(err)
	}
}

func TestRemovedJobReturnsWithTheImageOfTheRollback(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	job := func(version string) *skep.StackService {
		service := pinnedService("app_migrate", "migrations:1", version)
		service.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}
		return service
	}
	want := func(version string) {
		t.Helper()
		use := &skep.ImageUse{Service: "app_migrate", Tag: "migrations:1", Digests: []string{digest.FromString("new").String()}}
		takeBackRun(use, history.ReadAllRevisions(f.Store.Read(), "app").RemovedJobs()[use.Service])
		if !slices.Equal(use.Digests, []string{digest.FromString(version).String()}) {
			t.Errorf("got %v, want the %s image", use, version)
		}
	}
	web := pinnedService("app_web", "web:1", "web")
	addRevision(t, f.Store, 0, web, job("old"))
	addRevision(t, f.Store, 0, web, job("new"))
	addRevision(t, f.Store, 1, web)
	want("old")
	addRevision(t, f.Store, 0, web, job("new"))
	addRevision(t, f.Store, 0, web)
	want("new")
}

func TestRollbackRejectsAnImageThatAOneShotServiceKeeps(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	oneShot := pinnedService("app_migrate", "app:1", "new")
	oneShot.AwaitedToComplete = true
	addRevision(t, f.Store, 0, pinnedService("app_web", "app:1", "old"))
	addRevision(t, f.Store, 0, pinnedService("app_web", "app:1", "new"), oneShot)
	addRevision(t, f.Store, 1, pinnedService("app_web", "app:1", "old"), oneShot)
	if rejected := autoupdate.Rejected(f.Store.Read(), "app"); autoupdate.Find(rejected, digest.FromString("new").String()) == nil {
		t.Errorf("got %v", rejected)
	}
}
