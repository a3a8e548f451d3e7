package plan_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
)

func TestPlanAnnouncesASecondCopyOfASingleReplica(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	f.MustApply(stacktest.ServicePart(stacktest.ContainerService("web", "web:1", 1)))
	next := stacktest.ContainerService("web", "web:2", 1)
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(next)), "")
	next.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(next)), "two copies of the only replica")

	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("n0")
		n = proto.CloneOf(n)
		n.Status.State = api.NodeStatus_DOWN
		return tx.Update(n)
	}); err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(stacktest.ContainerService("web", "web:2", 1))), "node n0 is down: the only replica may")
}

func TestJobAwayFromLocalData(t *testing.T) {
	t.Parallel()
	withVolume := func(name, volume string) *api.ServiceSpec {
		spec := stacktest.ContainerService(name, "db", 1)
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: volume, Target: "/data"}}
		return spec
	}
	job := func(name, volume string) *api.ServiceSpec {
		spec := withVolume(name, volume)
		spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: 1, MaxConcurrent: 1}}
		return spec
	}
	f := stacktest.New(t, 2)
	db, backup := withVolume("db", "data"), job("backup", "data")
	f.MustApply(stacktest.ServicePart(db))
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db), stacktest.ServicePart(backup)), "")
	backup.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(db), stacktest.ServicePart(backup)), "it leaves volume data behind on n0")

	oneOff := job("once", "scratch")
	oneOff.Annotations.Labels[state.OneOffLabel] = "true"
	f.MustApply(stacktest.ServicePart(db), stacktest.ServicePart(backup), stacktest.ServicePart(oneOff))
	claimed := claims.List(f.Store.Read())
	got := claims.Summary(claimed)
	if got != "backup (volume data on n0), db.1 (volume data on n0)" || !claims.StateOf(claimed[0]).Left() {
		t.Errorf("want the claim of db and a record that backup ran without its data: %v", claimed)
	}
}
