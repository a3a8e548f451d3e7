package plan_test

import (
	"context"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/store"
)

// answerPlansWith makes n0 give a report that only a plan which asks for it gets to see.
func answerPlansWith(f stacktest.Fixture, report *skep.VolumeReport) {
	f.WithReports = func(context.Context) (*store.Snapshot, error) {
		fork := store.NewFork(f.Store.Read(), store.Config{})
		_, err := fork.Propose(func(tx *store.Tx) error { return claims.Request{NodeID: "n0"}.Record(tx, report) })
		return fork.Read(), err
	}
}

func TestPlanBesideTheSameServiceUnderCompose(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		project, service, folder string
		readOnly, refused        bool
	}{
		"the same folder":    {project: "app", service: "db", folder: "/mnt/db", refused: true},
		"a folder inside it": {project: "app", service: "db", folder: "/mnt/db/rows", refused: true},
		"another folder":     {project: "app", service: "db", folder: "/mnt/db2"},
		"another service":    {project: "app", service: "player", folder: "/mnt/db"},
		"another project":    {project: "site", service: "db", folder: "/mnt/db"},
		"a task that reads":  {project: "app", service: "db", folder: "/mnt/db", readOnly: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, db := stacktest.New(t, 2), stacktest.ContainerService("app_db", "db", 1)
			db.Annotations.Labels[state.ComposeLabel] = "true"
			db.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_BIND, Source: "/mnt/db", Target: "/data", Readonly: test.readOnly}}
			f.Report("n0")
			answerPlansWith(f, &skep.VolumeReport{ComposeContainers: []*skep.ComposeContainer{
				{Name: "old", Project: test.project, Service: test.service, Mounts: []*skep.WritableMount{{Source: test.folder}}},
			}})
			if plan := f.MustPlan(stacktest.ServicePart(db)); test.refused {
				stacktest.ExpectRefusal(t, plan, "container old writes to /mnt/db on n0 for the Compose project app")
			} else if len(plan.Problems) > 0 {
				t.Errorf("got %v", plan.Problems)
			}
		})
	}
}

func TestPlanBesideTheBridgeOfAComposeProject(t *testing.T) {
	t.Parallel()
	f, web := stacktest.New(t, 1), stacktest.ContainerService("app_web", "web", 1)
	web.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "app_default"}}
	network := &api.NetworkSpec{Annotations: stacktest.Named("app_default"), DriverConfig: &api.Driver{Name: "overlay"}}
	parts := []*skep.StackPart{{Part: &skep.StackPart_Network{Network: network}}, stacktest.ServicePart(web)}
	f.Report("n0")
	answerPlansWith(f, &skep.VolumeReport{BridgeNetworks: []string{"app_default"}})
	stacktest.ExpectRefusal(t, f.MustPlan(parts...), "run 'docker compose -p app down' there first")
	answerPlansWith(f, &skep.VolumeReport{BridgeNetworks: []string{"site_default"}})
	if problems := f.MustPlan(parts...).Problems; len(problems) > 0 {
		t.Errorf("got %v", problems)
	}

	f.MustApply(parts...)
	answerPlansWith(f, &skep.VolumeReport{BridgeNetworks: []string{"app_default"}})
	web.Task.GetContainer().Image = "web:2"
	if problems := f.MustPlan(parts...).Problems; len(problems) > 0 {
		t.Errorf("got %v, although the engine runs a task beside the bridge", problems)
	}
}
