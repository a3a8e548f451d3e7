package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/plan"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

// folderUser returns a service of a project that keeps its data in a folder, at /data.
func folderUser(name, folder string) *api.ServiceSpec {
	spec := stacktest.ContainerService(name, "db", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Annotations.Labels[state.BackupPathsLabel] = folder
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_BIND, Source: folder, Target: "/data"}}
	return spec
}

// composeContainer returns a list with one container, "old", that has a volume or a folder at /data.
func composeContainer(project, service, source string) []*skep.ComposeContainer {
	return []*skep.ComposeContainer{{Name: "old", Project: project, Service: service, Mounts: []*skep.WritableMount{{Source: source, Target: "/data"}}}}
}

func TestFirstDeployBesideAStoppedContainer(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		project, service, folder string
		noTask, refused          bool
	}{
		"the same service": {project: "app", service: "db", folder: "/mnt/db", refused: true},
		"from outside":     {project: "app-outside", service: "db", folder: "/mnt/db", refused: true},
		"no task yet":      {project: "app", service: "db", folder: "/mnt/db", noTask: true, refused: true},
		"other data":       {project: "app", service: "db", folder: "/mnt/db2"},
		"another service":  {project: "app", service: "player", folder: "/mnt/db"},
		"another project":  {project: "site", service: "db", folder: "/mnt/db"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, db := stacktest.New(t, 2), folderUser("app_db", "/mnt/db")
			if test.noTask {
				db.GetReplicated().Replicas = 0
			}
			f.Report("n0")
			answerPlansWith(f, &skep.VolumeReport{StoppedComposeContainers: composeContainer(test.project, test.service, test.folder)})
			p := f.MustPlan(stacktest.ServicePart(db))
			if !test.refused {
				if len(p.Problems) > 0 {
					t.Errorf("got %v", p.Problems)
				}
				return
			}
			stacktest.ExpectRefusal(t, p, "'docker compose -p "+test.project+" down' there first, without --volumes, or 'docker rm old'")
			if plan.HasFaults(p) || !strings.HasPrefix(p.ComposeMustStop, "Compose still has stopped containers of the project "+test.project) {
				t.Errorf("got %v, which would fail 'up --prepare'", p)
			}
		})
	}
}

func TestStoppedContainerBlocksNoDeployedService(t *testing.T) {
	t.Parallel()
	f, db := stacktest.New(t, 1), folderUser("app_db", "/mnt/db")
	f.Report("n0")
	f.MustApply(stacktest.ServicePart(db))
	answerPlansWith(f, &skep.VolumeReport{StoppedComposeContainers: composeContainer("app", "db", "/mnt/db")})
	db.Task.GetContainer().Image = "db:2"
	if _, err := f.PredictValid(t.Context(), f.Request([]*skep.StackPart{stacktest.ServicePart(db)})); err != nil {
		t.Errorf("the update got %v", err)
	}
	setStopped(t, f, "app_db", true)
	if err := f.CheckStart(t.Context(), []*api.ServiceSpec{db}); err != nil {
		t.Errorf("the start got %v", err)
	}
	rollback := f.Request([]*skep.StackPart{stacktest.ServicePart(db), stacktest.ServicePart(folderUser("app_removed", "/mnt/removed"))})
	rollback.Options.Rollback = true
	answerPlansWith(f, &skep.VolumeReport{StoppedComposeContainers: composeContainer("app", "removed", "/mnt/removed")})
	if _, err := f.PredictValid(t.Context(), rollback); err != nil {
		t.Errorf("the rollback got %v", err)
	}
}
