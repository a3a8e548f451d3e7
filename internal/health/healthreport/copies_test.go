package healthreport_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/copiedfiles"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// deployCopy gives the database a config, which a user with the role has deployed from a file on its node.
func (w *world) deployCopy(role skep.Rights_Role) {
	w.startDatabase()
	w.Do(w.t, func(tx *store.Tx) error {
		return tx.Create(&api.Config{Id: "c1", Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: "conf"}, Data: []byte("one")}})
	})
	w.Do(w.t, func(tx *store.Tx) error {
		svc, _ := tx.Services.Named("db")
		svc = proto.CloneOf(svc)
		svc.Spec.Annotations.Labels = map[string]string{model.StackLabel: "shop", state.ComposeLabel: "true"}
		svc.Spec.Task.GetContainer().Configs = []*api.ConfigReference{{ConfigId: "c1", ConfigName: "conf"}}
		return tx.Update(svc)
	})
	files := &skep.ProjectFiles{
		Folder: "/srv/shop", NodeId: "a", ComposeFiles: []string{"prod.yaml"}, Copies: []*skep.FileCopy{{Name: "conf", Path: "app.conf"}},
	}
	w.Do(w.t, func(tx *store.Tx) error {
		return collection.Deploys().Put(tx, &skep.StackDeploy{
			Id: "d1", Stack: "shop", Phase: skep.StackDeploy_ENDED, Outcome: skep.StackDeploy_SUCCEEDED,
			Options: &skep.DeployOptions{Files: files}, Caller: &skep.CallerMetadata{Rights: &skep.Rights{Role: role}},
		})
	})
}

// copyDiffersFor records two reports in which all requested copies differ: one some time ago, and one now.
func (w *world) copyDiffersFor(d time.Duration) {
	report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data"}}}
	for _, at := range []time.Time{now().Add(-d), now()} {
		report.StaleCopies = copiedfiles.Checks(w.Store.Read(), "a", report)
		copiedfiles.DateDifferences(report, at)
		w.Do(w.t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
	}
}

func TestAStaleCopyIsANoteForAnHour(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.deployCopy(skep.Rights_ADMIN)
	w.copyDiffersFor(59 * time.Minute)
	isNote := func(p *skep.Problem) bool {
		return p.Id == problem.StaleCopy.ID("c1") && p.Severity == skep.Problem_NOTE
	}
	if problems := w.report().Problems; !slices.ContainsFunc(problems, isNote) {
		t.Errorf("got %v, want a note", problems)
	}
}

func TestOnlyAnAdminMakesANodeReadFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.deployCopy(skep.Rights_DEPLOY)
	if checks := copiedfiles.Checks(w.Store.Read(), "a", nil); len(checks) > 0 {
		t.Errorf("the node is asked for %v", checks)
	}
}
