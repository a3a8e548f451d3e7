package stack

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func database(replicas uint64, options *api.Mount_VolumeOptions) *api.ServiceSpec {
	spec := containerService("db", "db", replicas)
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data", VolumeOptions: options}}
	return spec
}

func ownVolume() *api.Mount_VolumeOptions {
	return &api.Mount_VolumeOptions{Labels: map[string]string{model.StackLabel: "app"}}
}

func TestPlanWithAWriterOutsideTheSwarm(t *testing.T) {
	t.Parallel()
	f, db := newFixture(t, 2), database(1, ownVolume())
	usedBy := func(project string, writes bool) {
		user := &skep.OutsideContainer{Name: "app-db-1", ComposeProject: project, Writes: writes}
		f.report("n1", &skep.ReportedVolume{Name: "data", Outsiders: []*skep.OutsideContainer{user}})
	}
	usedBy("app", true)
	expectRefusal(t, f.mustPlan(servicePart(db)), "container app-db-1 writes to volume data on n1")
	elsewhere := proto.CloneOf(db)
	elsewhere.Task.Placement = &api.Placement{Constraints: []string{"node.id==n0"}}
	expectWarning(t, f.mustPlan(servicePart(elsewhere)), "not the one of that name on n1")
	usedBy("other", true)
	expectWarning(t, f.mustPlan(servicePart(db)), "container app-db-1 writes to volume data on n1, outside the swarm")
	usedBy("app", false)
	expectWarning(t, f.mustPlan(servicePart(db)), "")
}

func TestPlanWithAMissingExternalVolume(t *testing.T) {
	t.Parallel()
	f, db := newFixture(t, 2), database(1, &api.Mount_VolumeOptions{})
	fromCompose := proto.CloneOf(db)
	fromCompose.Annotations.Labels[state.ComposeLabel] = "true"
	expectWarning(t, f.mustPlan(servicePart(fromCompose)), "")
	f.report("n0")
	expectWarning(t, f.mustPlan(servicePart(fromCompose)), "is on no node that reports its volumes")
	f.report("n1")
	expectRefusal(t, f.mustPlan(servicePart(fromCompose)), "the external volume data exists on no node")
	expectWarning(t, f.mustPlan(servicePart(db)), "the external volume data exists on no node")
	f.report("n1", &skep.ReportedVolume{Name: "data"})
	expectWarning(t, f.mustPlan(servicePart(fromCompose)), "")
}

func TestPlanAnnouncesAnEmptyStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	f.mustApply(servicePart(database(1, ownVolume())))
	expectWarning(t, f.mustPlan(servicePart(database(2, ownVolume()))), "the new replica db.2 starts on n1 without the data of db.1")

	f.report("n0", &skep.ReportedVolume{Name: "data"})
	f.report("n0")
	updated := database(1, ownVolume())
	updated.Task.GetContainer().Image = "db:2"
	expectWarning(t, f.mustPlan(servicePart(updated)), "it starts without its data, because volume data is missing on node n0")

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
	expectWarning(t, f.mustPlan(servicePart(updated)), "volume data was deleted from node n0: it starts with an empty one")
}
