package plan_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func database(replicas uint64, options *api.Mount_VolumeOptions) *api.ServiceSpec {
	spec := stacktest.ContainerService("db", "db", replicas)
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data", VolumeOptions: options}}
	return spec
}

func ownVolume() *api.Mount_VolumeOptions {
	return &api.Mount_VolumeOptions{Labels: map[string]string{model.StackLabel: "app"}}
}

func TestPlanWithAWriterOutsideTheSwarm(t *testing.T) {
	t.Parallel()
	f, db := stacktest.New(t, 2), database(1, ownVolume())
	usedBy := func(project string, writes bool) {
		user := &skep.OutsideContainer{Name: "app-db-1", ComposeProject: project, Writes: writes}
		f.Report("n1", &skep.ReportedVolume{Name: "data", Outsiders: []*skep.OutsideContainer{user}})
	}
	usedBy("app", true)
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(db)), "container app-db-1 writes to volume data on n1")
	elsewhere := proto.CloneOf(db)
	elsewhere.Task.Placement = &api.Placement{Constraints: []string{"node.id==n0"}}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(elsewhere)), "not the one of that name on n1")
	usedBy("other", true)
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db)), "container app-db-1 writes to volume data on n1, outside the swarm")
	usedBy("app", false)
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db)), "")
}

func TestPlanWithAMissingExternalVolume(t *testing.T) {
	t.Parallel()
	f, db := stacktest.New(t, 2), database(1, &api.Mount_VolumeOptions{})
	fromCompose := proto.CloneOf(db)
	fromCompose.Annotations.Labels[state.ComposeLabel] = "true"
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(fromCompose)), "")
	f.Report("n0")
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(fromCompose)), "is on no node that reports its volumes")
	f.Report("n1")
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(fromCompose)), "the external volume data exists on no node")
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db)), "the external volume data exists on no node")
	f.Report("n1", &skep.ReportedVolume{Name: "data"})
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(fromCompose)), "")
}

func TestPlanAnnouncesAnEmptyStart(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	f.MustApply(stacktest.ServicePart(database(1, ownVolume())))
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(database(2, ownVolume()))), "the new replica db.2 starts on n1 without the data of db.1")

	f.Report("n0", &skep.ReportedVolume{Name: "data"})
	f.Report("n0")
	updated := database(1, ownVolume())
	updated.Task.GetContainer().Image = "db:2"
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(updated)), "it starts without its data, because volume data is missing on node n0")

	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		svc, _ := tx.Services.Named("db")
		for task := range f.Store.Read().TasksOf(svc.Id) {
			if err := tx.Delete(task); err != nil {
				return err
			}
		}
		return tx.Delete(svc)
	}); err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(updated)), "volume data was deleted from node n0: it starts with an empty one")
}

func TestPlanOfRenamedReplicas(t *testing.T) {
	t.Parallel()
	f, db := stacktest.New(t, 2), database(2, ownVolume())
	db.Task.Placement = &api.Placement{Constraints: []string{"node.id==n0"}}
	f.MustApply(stacktest.ServicePart(db))
	renamed := func(replicas uint64) *api.ServiceSpec {
		spec := database(replicas, ownVolume())
		spec.Annotations.Name = "renamed"
		return spec
	}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db), stacktest.ServicePart(renamed(2))), "")
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db), stacktest.ServicePart(renamed(3))), "the new replica renamed.3 starts on n1 without the data of db.1")
}
