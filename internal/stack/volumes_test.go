package stack

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// report pairs a node unless it is paired, and records that it has these volumes.
func (f fixture) report(id string, volumes ...*skep.ReportedVolume) {
	f.tb.Helper()
	if err := f.Store.Update(f.tb.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		if pair.RecordOf(n).Swarmd == "" {
			n = pair.WithRecord(n, pair.Record{Swarmd: id + "d"})
			n.Description.Hostname = id
			swarmd := &api.Node{Id: id + "d", Spec: &api.NodeSpec{Availability: api.NodeSpec_DRAIN}}
			if err := tx.Create(pair.WithRecord(swarmd, pair.Record{Engine: id})); err != nil {
				return err
			}
			if err := tx.Update(n); err != nil {
				return err
			}
			n, _ = tx.Nodes.Get(id)
		}
		return claims.NewIndex(tx.Snapshot).Request(tx.Snapshot, n).Record(tx, &skep.VolumeReport{Volumes: volumes})
	}); err != nil {
		f.tb.Fatal(err)
	}
}

func database(replicas uint64, options *api.Mount_VolumeOptions) *api.ServiceSpec {
	spec := containerService("db", "db", replicas)
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data", VolumeOptions: options}}
	return spec
}

func ownVolume() *api.Mount_VolumeOptions {
	return &api.Mount_VolumeOptions{Labels: map[string]string{model.StackLabel: "app"}}
}

func expectRefusal(t *testing.T, plan *skep.StackPlan, want string) {
	t.Helper()
	if len(plan.Problems) != 1 || !strings.Contains(plan.Problems[0].Message, want) {
		t.Errorf("got the plan %v, want the problem %q", plan, want)
	}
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
