package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

func TestPlanWithTheFoldersOfAComposeProject(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	report := func(project, writer string, volumes ...*skep.ReportedVolume) {
		t.Helper()
		folder := &skep.ComposeFolder{
			Project: project, Service: "db", ProjectPath: "/srv/app", Path: "/srv/app/data", Target: "/data", Writer: writer,
		}
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			return claims.Request{NodeID: "n0"}.Record(tx, &skep.VolumeReport{Volumes: volumes, ComposeFolders: []*skep.ComposeFolder{folder}})
		}); err != nil {
			t.Fatal(err)
		}
	}
	plan := func(name string, kind api.Mount_Type, source, target string) *skep.StackPlan {
		spec := stacktest.ContainerService(name, "db", 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: kind, Source: source, Target: target}}
		return f.MustPlan(stacktest.ServicePart(spec))
	}
	const lost = "without the data that the Compose project app has in /srv/app/data on n0"
	report("app", "")
	stacktest.ExpectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "add the constraint node.hostname==n0")
	f.EditRecord("n0", func(r *pair.Record) { r.Manager = true })
	stacktest.ExpectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_files.data", "/data"), "'swarmctl -p app up' there once")
	stacktest.ExpectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.renamed", "/data"), lost)
	stacktest.ExpectRefusal(t, plan("app_renamed", api.Mount_VOLUME, "app_folder.data.inner", "/db"), lost)
	stacktest.ExpectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.logs", "/logs"), "")
	stacktest.ExpectWarning(t, plan("app_db", api.Mount_BIND, "/srv/app/data", "/data"), "")

	report("app", "app-db-1")
	stacktest.ExpectRefusal(t, plan("app_db", api.Mount_BIND, "/srv/app/data", "/data"), "container app-db-1 writes to /srv/app/data on n0")
	report("site", "site-db-1")
	stacktest.ExpectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "if that is this project, give the stack its name")
	report("app", "", &skep.ReportedVolume{Name: "app_folder.data"})
	stacktest.ExpectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "")

	report("app", "")
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("n0")
		n = proto.CloneOf(n)
		n.Status.State = api.NodeStatus_DOWN
		return tx.Update(n)
	}); err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "if it is gone for good, remove it")
}

func TestPlanWithTheAnonymousVolumeOfAComposeProject(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	name := strings.Repeat("a", 64)
	dir := "/volumes/" + name + "/_data"
	report := func(project, writer string, volumes ...*skep.ReportedVolume) {
		t.Helper()
		folder := &skep.ComposeFolder{Project: project, Service: "db", ProjectPath: "/srv/app", Path: dir, Target: "/var/db", Writer: writer}
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			return claims.Request{NodeID: "n0"}.Record(tx, &skep.VolumeReport{Volumes: volumes, ComposeFolders: []*skep.ComposeFolder{folder}})
		}); err != nil {
			t.Fatal(err)
		}
	}
	report("site", "")
	expectDataLoss(t, f.MustPlan(imageDB()))

	report("app", "")
	expectCarries(t, f, imageDB(), name+">app_db.1.var.db")
	expectCarries(t, f, imageDB(mounting(api.Mount_VOLUME, "app_own", "/var/db")), name+">app_own")
	expectCarries(t, f, imageDB(mounting(api.Mount_TMPFS, "", "/var/db")), "")
	expectDataLoss(t, f.MustPlan(imageDB(uninspected)), "app_db:/var/db: it would start without the data that the Compose project app has",
		"add '- db-db:/var/db'")
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db", "0123456789ab"))), "its build fills that path")

	// An attempt that has failed may have created the volume. The node knows whether that has the files.
	report("app", "", &skep.ReportedVolume{Name: "app_db.1.var.db"})
	expectCarries(t, f, imageDB(), name+">app_db.1.var.db")

	f.MustApply(imageDB())
	report("app", "", &skep.ReportedVolume{Name: "app_db.1.var.db"})
	expectCarries(t, f, imageDB(newLevel), "")
}

func TestASmallAnonymousVolumeOfAComposeProjectIsCarriedOver(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("a", 64)
	for _, unwritten := range []bool{false, true} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		answerPlansWith(f, &skep.VolumeReport{SmallComposeVolumes: []*skep.ComposeFolder{
			{Project: "app", Service: "db", Path: "/volumes/" + name + "/_data", Target: "/var/db", Unwritten: unwritten},
		}})
		expectCarries(t, f, imageDB(), name+">app_db.1.var.db")

		// A swarmd of 0.12.0 cannot do that.
		_, err := prepareVolumes(t, f, imageDB(), model.Errorf(model.Unimplemented, "upgrade it"))
		refused := strings.Contains(fmt.Sprint(err), "upgrade it; to deploy without them, add --accept-loss")
		if refused == unwritten {
			t.Errorf("unwritten %v: got %v", unwritten, err)
		}
	}
}

func TestAnAnonymousVolumeOfComposeIsNotLeftOnAnotherNode(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	f.Report("n0")
	answerPlansWith(f, &skep.VolumeReport{ComposeFolders: []*skep.ComposeFolder{
		{Project: "app", Service: "db", Path: "/volumes/" + strings.Repeat("a", 64) + "/_data", Target: "/var/db"},
	}})
	elsewhere := func(s *skep.StackService) {
		s.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	}
	expectDataLoss(t, f.MustPlan(imageDB(elsewhere)), "it would run on another node; to keep the data, run it on n0")
}
