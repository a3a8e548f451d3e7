package stack

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/store"
)

func TestPlanWithTheFoldersOfAComposeProject(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.report("n0")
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
		spec := containerService(name, "db", 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: kind, Source: source, Target: target}}
		return f.mustPlan(servicePart(spec))
	}
	const lost = "without the data that the Compose project app has in /srv/app/data on n0"
	report("app", "")
	expectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "add the constraint node.hostname==n0")
	f.editRecord("n0", func(r *pair.Record) { r.Manager = true })
	expectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_files.data", "/data"), "'swarmctl stack deploy --compose app' there once")
	expectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.renamed", "/data"), lost)
	expectRefusal(t, plan("app_renamed", api.Mount_VOLUME, "app_folder.data.inner", "/db"), lost)
	expectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.logs", "/logs"), "")
	expectWarning(t, plan("app_db", api.Mount_BIND, "/srv/app/data", "/data"), "")

	report("app", "app-db-1")
	expectRefusal(t, plan("app_db", api.Mount_BIND, "/srv/app/data", "/data"), "container app-db-1 writes to /srv/app/data on n0")
	report("site", "site-db-1")
	expectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "if that is this project, give the stack its name")
	report("app", "", &skep.ReportedVolume{Name: "app_folder.data"})
	expectWarning(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "")

	report("app", "")
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("n0")
		n = proto.CloneOf(n)
		n.Status.State = api.NodeStatus_DOWN
		return tx.Update(n)
	}); err != nil {
		t.Fatal(err)
	}
	expectRefusal(t, plan("app_db", api.Mount_VOLUME, "app_folder.data", "/data"), "if it is gone for good, remove it")
}
