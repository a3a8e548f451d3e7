package plan_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/dryrun"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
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
		"a service outside":  {project: "app-outside", service: "db", folder: "/mnt/db", refused: true},
		"another outside":    {project: "app-outside", service: "player", folder: "/mnt/db"},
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
				stacktest.ExpectRefusal(t, plan, "container old writes to /mnt/db on n0 for the Compose project "+test.project)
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

func TestStoppedServiceDoesNotStartWhileComposeRunsIt(t *testing.T) {
	t.Parallel()
	for source, kind := range map[string]api.Mount_Type{"/mnt/db": api.Mount_BIND, "app_data": api.Mount_VOLUME} {
		f, db := stacktest.New(t, 1), stacktest.ContainerService("app_db", "db", 1)
		db.Annotations.Labels[state.ComposeLabel] = "true"
		db.Task.GetContainer().Mounts = []*api.Mount{{Type: kind, Source: source, Target: "/data"}}
		f.Report("n0")
		f.MustApply(stacktest.ServicePart(db))
		report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "app_data"}}, ComposeContainers: []*skep.ComposeContainer{
			{Name: "old", Project: "app", Service: "db", Mounts: []*skep.WritableMount{{Source: source}}},
		}}
		answerPlansWith(f, report)
		const want = "run 'docker compose -p app down' there first"
		rollback := f.Request([]*skep.StackPart{stacktest.ServicePart(db)})
		rollback.Options.Rollback = true
		if _, err := f.PredictValid(t.Context(), rollback); err != nil {
			t.Errorf("%s: the rollback of a running service got %v", source, err)
		}

		setStopped(t, f, "app_db", true)
		if _, err := f.PredictValid(t.Context(), rollback); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the rollback got %v", source, err)
		}
		if err := f.CheckStart(t.Context(), []*api.ServiceSpec{db}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the start got %v", source, err)
		}
		report.ComposeContainers = nil
		if err := f.CheckStart(t.Context(), []*api.ServiceSpec{db}); err != nil {
			t.Errorf("%s: the start without Compose got %v", source, err)
		}
	}
}

func TestStoppedServiceDoesNotStartAfterComposeHasRunAnotherImage(t *testing.T) {
	t.Parallel()
	deployed, other := "sha256:"+strings.Repeat("1", 64), "sha256:"+strings.Repeat("2", 64)
	for name, c := range map[string]struct {
		tag, digest, source string
		// after is the time from the stop to the start of Compose's container. The task has run for a day before the stop.
		after                      time.Duration
		runs, isWritten, isRefused bool
	}{
		"another image of the tag": {tag: "db:1", digest: other, source: "app_data", after: time.Hour, isRefused: true},
		"another tag":              {tag: "db:2", digest: other, source: "app_data", after: time.Hour, isRefused: true},
		"a write since":            {tag: "db:2", digest: other, source: "app_data", after: time.Hour, isWritten: true, isRefused: true},
		"the same image":           {tag: "db:latest", digest: deployed, source: "app_data", after: time.Hour},
		"other data":               {tag: "db:2", digest: other, source: "scratch", after: time.Hour},
		"before the move to Skep":  {tag: "db:1", digest: other, source: "app_data", after: -48 * time.Hour},
		"deployed again since":     {tag: "db:2", digest: other, source: "app_data", after: -time.Hour},
		"a service that runs":      {tag: "db:2", digest: other, source: "app_data", after: time.Hour, runs: true},
	} {
		f, db := stacktest.New(t, 1), stacktest.ContainerService("app_db", "db:1@"+deployed, 1)
		db.Annotations.Labels[state.ComposeLabel] = "true"
		db.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_data", Target: "/data"}}
		f.Report("n0")
		f.MustApply(stacktest.ServicePart(db))
		setStopped(t, f, "app_db", !c.runs)
		stopped, _ := f.Store.Read().Services.Named("app_db")
		stoppedAt := stopped.Meta.UpdatedAt.AsTime()
		if c.isWritten {
			later := dryrun.NewRun(f.Store.Read(), stoppedAt.Add(2*c.after))
			t.Cleanup(later.Close)
			labelled := proto.CloneOf(stopped)
			labelled.Spec.Annotations.Labels["note"] = "paused"
			if _, err := later.Store.Propose(func(tx *store.Tx) error { return tx.Update(labelled) }); err != nil {
				t.Fatal(err)
			}
			f.Store = later.Store
		}
		ofTask := &skep.ImageUse{
			Project: "app", Service: "app_db", Tag: "db:1", Digests: []string{deployed},
			Sources: []string{"app_data"}, Since: timestamppb.New(stoppedAt.Add(-24 * time.Hour)),
		}
		ofCompose := &skep.ImageUse{
			Project: "app", Service: "db", Compose: true, Tag: c.tag, Digests: []string{c.digest},
			Sources: []string{c.source}, Since: timestamppb.New(stoppedAt.Add(c.after)),
		}
		answerPlansWith(f, &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "app_data"}}, ImageUses: []*skep.ImageUse{ofTask, ofCompose}})
		err := f.CheckStart(t.Context(), []*api.ServiceSpec{db})
		if (err != nil) != c.isRefused || c.isRefused && !strings.Contains(err.Error(), "Compose has run "+c.tag+"@"+other) {
			t.Errorf("%s: the start got %v", name, err)
		}
	}
}

// setStopped stops or starts a service as swarmctl does.
func setStopped(t *testing.T, f stacktest.Fixture, name string, stopped bool) {
	t.Helper()
	sim := dryrun.NewRun(f.Store.Read(), f.Now())
	defer sim.Close()
	old, _ := f.Store.Read().Services.Named(name)
	svc := model.Shallow(old)
	svc.Spec = state.WithStackStopped(svc.Spec, stopped)
	sim.Follow(svc.Id, false)
	_, err := sim.Store.Propose(func(tx *store.Tx) error { return tx.Update(svc) })
	if err := errors.Join(err, sim.Settle(t.Context())); err != nil {
		t.Fatal(err)
	}
	f.Store = sim.Store
}
