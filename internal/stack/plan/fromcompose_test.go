package plan_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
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
	dir := "/volumes/" + strings.Repeat("a", 64) + "/_data"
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
	expectDataLoss(t, f.MustPlan(imageDB()), "app_db:/var/db: it would start without the data that the Compose project app has",
		"'docker compose -p app down && ! docker ps -q --filter volume=app_db.1.var.db | grep . && "+
			"! ls -A /volumes/app_db.1.var.db/_data 2>/dev/null | grep . && cp -aT "+dir+" "+dir+".copy && docker volume create app_db.1.var.db && "+
			"mv -T "+dir+".copy /volumes/app_db.1.var.db/_data'")
	expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_VOLUME, "app_folder.db", "/var/db"))), "docker volume create app_folder.db")
	expectDataLoss(t, f.MustPlan(imageDB(uninspected)), "add '- db-db:/var/db'")
	expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_TMPFS, "", "/var/db"))))

	copied := &skep.ReportedVolume{Name: "app_db.1.var.db"}
	report("app", "app-db-1", copied)
	expectDataLoss(t, f.MustPlan(imageDB()), "give volume app_db.1.var.db the content of "+dir)
	report("app", "", copied)
	expectDataLoss(t, f.MustPlan(imageDB()))

	f.MustApply(imageDB())
	report("app", "app-db-1")
	expectDataLoss(t, f.MustPlan(imageDB()))
}

func TestPlanNamesASmallAnonymousVolumeOfAComposeProject(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	name := strings.Repeat("a", 64)
	for title, test := range map[string]struct {
		writer, want               string
		unwritten, copied, neutral bool
	}{
		"written":           {want: "less than 256 KiB, that the Compose project app has in the anonymous volume " + name + " at /var/db on n0"},
		"after the deploy":  {want: "swarmctl -p app stop db && ! docker ps -q --filter volume=app_db.1.var.db | grep . && mv -T "},
		"copied":            {copied: true},
		"not written yet":   {writer: "app-db-1", unwritten: true, want: "may do so when it stops", neutral: true},
		"never written":     {unwritten: true},
		"written, and runs": {writer: "app-db-1", want: "docker volume create app_db.1.var.db"},
	} {
		report := &skep.VolumeReport{SmallComposeVolumes: []*skep.ComposeFolder{
			{Project: "app", Service: "db", Path: "/volumes/" + name + "/_data", Target: "/var/db", Writer: test.writer, Unwritten: test.unwritten},
		}}
		if test.copied {
			report.Volumes = []*skep.ReportedVolume{{Name: "app_db.1.var.db"}}
		}
		answerPlansWith(f, report)
		plan := f.MustPlan(imageDB())
		expectDataLoss(t, plan)
		c, got := plan.Changes[0], ""
		if i := slices.IndexFunc(c.Warnings, func(w string) bool { return strings.Contains(w, "anonymous volume") }); i >= 0 {
			got = c.Warnings[i]
		}
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") || slices.Contains(c.Neutral, got) != test.neutral {
			t.Errorf("%s: got %v, want %q", title, c, test.want)
		}
	}
}
