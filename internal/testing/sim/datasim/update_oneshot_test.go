package datasim

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// asOneShot gives the migration an ordinary mode, as in a stack file.
func asOneShot(spec *api.ServiceSpec) {
	if spec.Annotations.Name == "setup" {
		spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}}
	}
}

func asGlobalOneShot(spec *api.ServiceSpec) {
	if spec.Annotations.Name == "setup" {
		spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
		spec.Task.Restart.Condition = api.RestartPolicy_ON_FAILURE
	}
}

func (w *updateWorld) setup() *api.Service {
	v, _ := w.Store.Read().Services.Named("setup")
	return v
}

// expectMigrations checks the images with which setup has run since the last call.
func (w *updateWorld) expectMigrations(want ...string) {
	for range 8 {
		w.tick()
	}
	if !slices.Equal(w.migrations, want) {
		w.Fatalf("setup has run with %v, want %v", w.migrations, want)
	}
	w.migrations = nil
}

func (w *updateWorld) expectFirstMigrationCompleted() {
	v := w.setup()
	status := lookup.Convergence(w.Store.Read(), v)
	if v.Spec.Task.GetContainer().Image != firstImage || v.PreviousSpec != nil {
		w.Fatalf("setup can still run the newer image: %v", v)
	}
	if status.State != skep.ServiceConvergence_CONVERGED || status.Completed != 1 {
		w.Fatalf("the status of setup is %v", status)
	}
}

// dropFirstMigration removes the task from before the update, as a short task history does.
func (w *updateWorld) dropFirstMigration() {
	for t := range w.Store.Read().TasksOf(w.setup().Id) {
		if t.Spec.GetContainer().Image == firstImage {
			w.Do(w, func(tx *store.Tx) error { return tx.Delete(t) })
		}
	}
}

func TestReturnTakesAOneShotServiceBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit         func(*api.ServiceSpec)
		image        string
		shortHistory bool
	}{
		"the migration completes":  {edit: asOneShot, image: migratesAndDies},
		"the migration fails":      {edit: asOneShot, image: migrationFails},
		"the earlier task is gone": {edit: asOneShot, image: migratesAndDies, shortHistory: true},
		"it is global":             {edit: asGlobalOneShot, image: migratesAndDies},
	} {
		inProject(t, name, c.edit, func(w *updateWorld) {
			w.expectMigrations(firstImage)
			w.startUpdate(c.image)
			for w.rollback() == nil && w.tick() {
			}
			if c.shortHistory {
				w.dropFirstMigration()
			}
			w.finish()
			if w.update().Outcome != skep.UnattendedUpdate_RETURNED {
				w.Fatalf("the data was not returned")
			}
			w.expectNothingLeft()
			w.expectServing(firstImage)
			w.expectMigrations(c.image)
			w.expectFirstMigrationCompleted()

			returned := revision.Newest(revision.List(w.Store.Read(), shop)).Number
			w.up(firstImage)
			w.finish()
			w.expectMigrations()
			if revision.Newest(revision.List(w.Store.Read(), shop)).Number != returned {
				w.Fatalf("a deploy of the same files has changed the stack")
			}

			w.spend(nights["good"])
			w.expectMigrations(goodImage)
		})
	}
}

func TestOneShotServiceRunsTheRequestedImageAfterAReturn(t *testing.T) {
	t.Parallel()
	inProject(t, "a restart", asOneShot, func(w *updateWorld) {
		w.spend(nights["migrates and crashes"])
		w.expectMigrations(firstImage, migratesAndDies)
		w.Do(w, func(tx *store.Tx) error {
			v, _ := tx.Services.Named("setup")
			spec := model.Shallow(v.Spec)
			spec.Task = model.Shallow(spec.Task)
			model.Restart(spec)
			return tx.Update(model.Updated(v, spec, false, tx.Now()))
		})
		w.expectMigrations(firstImage)
	})
	inProject(t, "the same image again", asOneShot, func(w *updateWorld) {
		w.spend(nights["migrates and crashes"])
		w.expectMigrations(firstImage, migratesAndDies)
		w.releases[migratesAndDies] = w.releases[goodImage]
		w.up(migratesAndDies)
		w.finish()
		w.expectMigrations(migratesAndDies)
	})
}

func TestOneShotServiceWithoutACompletedTaskStaysStopped(t *testing.T) {
	t.Parallel()
	inProject(t, "only the failed task is left", asOneShot, func(w *updateWorld) {
		w.startUpdate(migrationFails)
		for w.rollback() == nil && w.tick() {
		}
		w.dropFirstMigration()
		w.finish()
		w.expectServing(firstImage)
		w.expectMigrations(firstImage, migrationFails)
		if !state.StackStopped(w.setup().Spec) || w.setup().Spec.Task.GetContainer().Image != firstImage {
			w.Fatalf("setup is %v", w.setup())
		}
		w.up(firstImage)
		w.finish()
		w.expectMigrations(firstImage)
	})
}

func TestReturnOfAOneShotServiceSurvivesTheLeadersDeath(t *testing.T) {
	t.Parallel()
	for fatal, died := 1, true; died; fatal++ {
		inProject(t, "a death during the return", asOneShot, func(w *updateWorld) {
			w.startUpdate(migratesAndDies)
			for w.rollback() == nil && w.tick() {
			}
			transactions := 0
			w.dies = func() bool { transactions++; return transactions == fatal }
			w.finish()
			died = transactions >= fatal
			w.expectNothingLeft()
			w.expectMigrations(firstImage, migratesAndDies)
			w.expectFirstMigrationCompleted()
		})
	}
}
