package plan_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/stacktest"
	"skep/internal/state/pair"
	"skep/store"
)

const firstImageVolume, imageCarry = "app_db.1.var.db", "app_db.1.var.db>app_own"

// mountedTooDeep mounts app_own inside the image volume, as with /var/lib/postgresql/data under Postgres 18.
func mountedTooDeep(s *skep.StackService) {
	declaredVolume(s)
	s.Spec.Task.GetContainer().Mounts[0].Target = "/var/db/data"
}

// withDataInImageVolume returns an upgraded swarm whose service has the files of mountedTooDeep.
func withDataInImageVolume(t *testing.T) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, 1)
	if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
		t.Fatal(err)
	}
	f.MustApply(imageDB(mountedTooDeep))
	f.Report("n0", &skep.ReportedVolume{Name: firstImageVolume}, &skep.ReportedVolume{Name: "app_own"})
	return f
}

func reportEmptied(f stacktest.Fixture) {
	f.Report("n0", &skep.ReportedVolume{Name: firstImageVolume, Unreadable: true, Project: "app"}, &skep.ReportedVolume{Name: "app_own"})
}

func findFilesEverywhere(_ context.Context, _ string, r *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
	for _, file := range r.Files {
		file.HasContent = true
	}
	return &skep.VolumeReport{Files: r.Files}, nil
}

// correctMount deploys the named volume at the path of the image volume.
func correctMount(t *testing.T, f stacktest.Fixture) {
	t.Helper()
	r := f.Request([]*skep.StackPart{imageDB(declaredVolume)})
	if got, err := prepareVolumesFor(t, f, r, nil); got != imageCarry || err != nil {
		t.Fatalf("got %q and %v", got, err)
	}
	f.MustApply(r.Parts...)
}

func TestAnEmptyNamedVolumeGetsTheFilesOfAnImageVolume(t *testing.T) {
	t.Parallel()
	for _, isRemoved := range []bool{false, true} {
		f := withDataInImageVolume(t)
		if isRemoved {
			removeDatabase(t, f)
		}
		expectDataLoss(t, f.MustPlan(imageDB(declaredVolume)))
		stacktest.ExpectWarning(t, f.MustPlan(imageDB(declaredVolume)), "volume app_own gets the files of its image volume app_db.1.var.db on n0")
		_, err := prepareVolumes(t, f, imageDB(declaredVolume), errors.New("it is silent"))
		if err == nil || !strings.HasSuffix(err.Error(), "--accept-loss "+firstImageVolume) {
			t.Errorf("got %v from a node that fails", err)
		}
		f.AskNode = findFilesEverywhere
		expectDataLoss(t, f.MustPlan(imageDB(declaredVolume)), "volume app_own has other files already")

		reportEmptied(f) // the leader has changed between the carry and its first write
		expectDataLoss(t, f.MustPlan(imageDB(declaredVolume)))
		correctMount(t, f)
		reportEmptied(f)
		if list := claims.List(f.Store.Read()); len(list) != 1 || list[0].Volume != "app_own" {
			t.Errorf("got the claims %v", list)
		}
		if plan := f.MustPlan(imageDB(declaredVolume)); plan.GetChanged() {
			t.Errorf("the same files plan %v", plan)
		}
		expectCarries(t, f, imageDB(declaredVolume), "") // the emptied volume stays as a guard
		expectDataLoss(t, f.MustPlan(imageDB(mountedTooDeep)), "no longer mount volume app_own there")
	}
}

func TestWhenAnImageVolumeIsNotCarried(t *testing.T) {
	t.Parallel()
	readOnly := func(s *skep.StackService) { s.Spec.Task.GetContainer().Mounts[0].Readonly = true }
	twoReplicas := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	for _, edit := range []func(*skep.StackService){readOnly, twoReplicas} {
		expectDataLoss(t, withDataInImageVolume(t).MustPlan(imageDB(declaredVolume, edit)), firstImageVolume)
	}

	f := withDataInImageVolume(t)
	r := f.Request([]*skep.StackPart{imageDB(declaredVolume)})
	r.Options.AcceptedLosses = []string{firstImageVolume}
	if got, err := prepareVolumesFor(t, f, r, nil); got != "" || err != nil {
		t.Errorf("got %q and %v despite the accepted loss", got, err)
	}
	f.MustApply(imageDB(mountedTooDeep), imageDB(mountedTooDeep, func(s *skep.StackService) { s.Spec.Annotations.Name = "app_other" }))
	expectDataLoss(t, f.MustPlan(imageDB(declaredVolume)), firstImageVolume)

	f = withDataInImageVolume(t)
	if err := f.Store.Update(t.Context(), featuregate.ForgetRelease); err != nil {
		t.Fatal(err)
	}
	expectDataLoss(t, f.MustPlan(imageDB(declaredVolume)), firstImageVolume)
}

func TestARollbackKeepsTheNamedVolumeInPlaceOfTheEmptiedOne(t *testing.T) {
	t.Parallel()
	rollBackStack := func(f stacktest.Fixture, earlier *api.ServiceSpec, restored ...string) error {
		r := f.Request([]*skep.StackPart{stacktest.ServicePart(earlier)})
		asRollback(r)
		d := apply.NewDeployment(r, f.Store, f.Control(f.Store))
		d.Restored = restored
		_, err := d.Apply(t.Context())
		return err
	}
	for name, c := range map[string]struct {
		rollBack func(stacktest.Fixture, *api.ServiceSpec) error
		want     string
	}{
		"stack": {func(f stacktest.Fixture, earlier *api.ServiceSpec) error { return rollBackStack(f, earlier) }, "hold app_own"},
		"stack with data": {func(f stacktest.Fixture, earlier *api.ServiceSpec) error {
			return rollBackStack(f, earlier, firstImageVolume)
		}, "hold app_own " + imageVolume},
		"service": {func(f stacktest.Fixture, _ *api.ServiceSpec) error {
			svc := deployedDatabase(f)
			_, err := f.Control(f.Store).UpdateService(t.Context(), &api.UpdateServiceRequest{
				ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: api.UpdateServiceRequest_PREVIOUS,
			})
			return err
		}, "hold app_own"},
	} {
		f := withDataInImageVolume(t)
		earlier := deployedDatabase(f).Spec
		correctMount(t, f)
		if err := c.rollBack(f, earlier); err != nil || describeData(f) != c.want {
			t.Errorf("%s: got %q and %v, want %q", name, describeData(f), err, c.want)
		}
		if mounts := deployedDatabase(f).Spec.Task.GetContainer().Mounts; mounts[len(mounts)-1].Target != "/var/db" {
			t.Errorf("%s: got the mounts %v", name, mounts)
		}
	}
}

func TestAPlanWarnsOfAnEmptiedImageVolume(t *testing.T) {
	t.Parallel()
	const warning = "no new task can start with image volume " + firstImageVolume
	f := withDataInImageVolume(t)
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(declaredVolume)), "if this deploy fails before it updates the service")
	f.Report("n0", &skep.ReportedVolume{Name: firstImageVolume, Unreadable: true}, &skep.ReportedVolume{Name: "app_own", Unreadable: true})
	if plan := f.MustPlan(imageDB(mountedTooDeep)); strings.Contains(plan.String(), "unreadable,") {
		t.Errorf("got %v from a node that can read no volume", plan)
	}

	reportEmptied(f) // the deploy has failed, and the user returns to the earlier file
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(mountedTooDeep)), warning)

	correctMount(t, f)
	reportEmptied(f)
	removeDatabase(t, f)
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(mountedTooDeep)), warning)
}

func TestAnOldWorkerIsToldToUpgradeForACarry(t *testing.T) {
	t.Parallel()
	for running, want := range map[string]string{"0.13.0": "swarmctl cluster upgrade", "0.14.0": "it refuses"} {
		f := withDataInImageVolume(t)
		err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			n, _ := tx.Snapshot.Nodes.Get("n0")
			n = proto.CloneOf(pair.MachineOf(tx.Snapshot.Nodes.Get, n).Swarmd)
			proto.Merge(n, &api.Node{Description: &api.NodeDescription{Engine: &api.EngineDescription{EngineVersion: running}}})
			return tx.Update(n)
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := prepareVolumes(t, f, imageDB(declaredVolume), errors.New("it refuses")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", running, err)
		}
	}
}
