package plan_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/stacktest"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

// builtWith gives a service an image of the project's build, which has the files with a fingerprint in /var/db.
func builtWith(image, fingerprint string) func(*skep.StackService) {
	return func(s *skep.StackService) {
		s.Spec.Task.GetContainer().Image = image
		s.MountFacts.Image.Fingerprints = map[string]string{"/var/db": fingerprint}
	}
}

func renewed(at string) func(*skep.StackService) {
	return func(s *skep.StackService) { s.Renewal = at }
}

// prepareVolumes returns what a deploy asks of nodes that give an answer, as "FROM>TO" and "-OBSOLETE".
func prepareVolumes(t *testing.T, f stacktest.Fixture, part *skep.StackPart, answer error) (string, error) {
	t.Helper()
	return prepareVolumesFor(t, f, f.Request([]*skep.StackPart{part}), answer)
}

func prepareVolumesFor(t *testing.T, f stacktest.Fixture, r *apply.Request, answer error) (string, error) {
	t.Helper()
	p, err := f.PredictValid(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	var asked []string
	planner := *f.Planner
	planner.Ask = func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
		for _, c := range m.GetPrepareVolumes().GetCarries() {
			asked = append(asked, c.From+">"+c.To)
		}
		for _, name := range m.GetPrepareVolumes().GetObsolete() {
			asked = append(asked, "-"+name)
		}
		return &skep.NodeMessage{}, answer
	}
	err = planner.PrepareVolumes(t.Context(), p)
	return strings.Join(asked, " "), err
}

func expectCarries(t *testing.T, f stacktest.Fixture, part *skep.StackPart, want string) {
	t.Helper()
	if got, err := prepareVolumes(t, f, part, nil); got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestABuildThatChangesItsFilesGetsANewVolume(t *testing.T) {
	t.Parallel()
	const first, second, third = "aaaaaaaaaaaa", "bbbbbbbbbbbb", "cccccccccccc"
	f := stacktest.New(t, 1)
	expect := func(part *skep.StackPart, note, want string) {
		t.Helper()
		stacktest.ExpectWarning(t, f.MustPlan(part), note)
		f.MustApply(part)
		if got, s := describeData(f), f.Store.Read(); got != want || len(claims.List(s))+len(coverage.Items(s)) > 0 {
			t.Errorf("got %q and the claims %v, want %q", got, claims.List(s), want)
		}
	}
	expect(imageDB(builtWith("db:1", first)), "", imageVolume+"..build-"+first)
	expect(imageDB(builtWith("db:2", first)), "", imageVolume+"..build-"+first)
	expect(imageDB(builtWith("db:3", second)),
		"its build has changed the files there; app_db.1.var.db..build-"+first+" stays as a replaced copy", imageVolume+"..build-"+second)

	f.Report("n0", &skep.ReportedVolume{Name: "app_db.1.var.db"},
		&skep.ReportedVolume{Name: "app_db.1.var.db..build-" + first}, &skep.ReportedVolume{Name: "app_db.1.var.db..build-" + second})
	expectCarries(t, f, imageDB(builtWith("db:4", second)), "")
	expectCarries(t, f, imageDB(builtWith("db:4", third)), "-app_db.1.var.db..build-"+first)

	// An image whose files are unknown must not get those of another one.
	expect(imageDB(builtWith("db:5", ""), uninspected), "", "")
}

func TestRenewingAnImageVolume(t *testing.T) {
	t.Parallel()
	const at = "20261231235959"
	f := stacktest.New(t, 1)
	f.MustApply(imageDB())
	plan := f.MustPlan(imageDB(renewed(at)))
	expectDataLoss(t, plan)
	stacktest.ExpectWarning(t, plan, "app_db.1.var.db stays as a replaced copy")
	stacktest.ExpectRefusal(t, f.MustPlan(imageDB(renewed("../x"))), "use a time")

	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, &skep.BackupPlan{}) }); err != nil {
		t.Fatal(err)
	}
	expectDataLoss(t, f.MustPlan(imageDB(renewed(at))), "app_db.1.var.db: app_db.1 would start without", "leave out -V")

	want := "hold " + imageVolume + ".." + at
	for _, part := range []*skep.StackPart{imageDB(renewed(at)), imageDB(renewed(at)), imageDB(newLevel)} {
		if f.MustApply(part); describeData(f) != want {
			t.Errorf("got %q, want %q", describeData(f), want)
		}
	}
	isReplaced := func(i *coverage.Item) bool { return i.Name == "app_db.1.var.db" }
	if items := coverage.Items(f.Store.Read()); len(items) != 1 || slices.ContainsFunc(items, isReplaced) {
		t.Errorf("a backup has the items %v", items)
	}

	if _, err := f.Control(f.Store).RemoveService(t.Context(), &api.RemoveServiceRequest{ServiceId: deployedDatabase(f).Id}); err != nil {
		t.Fatal(err)
	}
	withFiles := imageDB(builtWith("db:2", "0123456789ab"))
	expectDataLoss(t, f.MustPlan(withFiles))
	if f.MustApply(withFiles); describeData(f) != want {
		t.Errorf("after a removal, got %q, want %q", describeData(f), want)
	}
}

func TestAcceptingTheLossOfOneVolumeKeepsTheOthersAtItsPath(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	first, second := strings.Repeat("a", 64), strings.Repeat("b", 64)
	answerPlansWith(f, &skep.VolumeReport{ComposeFolders: []*skep.ComposeFolder{
		{Project: "app", Service: "db", Path: "/volumes/" + first + "/_data", Target: "/var/db"},
		{Project: "app", Service: "db", Path: "/volumes/" + second + "/_data", Target: "/var/db"},
	}})
	expectDataLoss(t, f.MustPlan(imageDB()), "app_db:/var/db: ", second)
	r := f.Request([]*skep.StackPart{imageDB()})
	r.Options.AcceptedLosses = []string{"app_db:/var/db"}
	for _, answer := range []error{nil, errors.New("that volume has other files already")} {
		if got, err := prepareVolumesFor(t, f, r, answer); got != first+">app_db.1.var.db" || err != nil {
			t.Errorf("with the answer %v, got %q and %v", answer, got, err)
		}
	}
}

func TestTheVolumeOfABuildThatAnUndoHasLeftBlocksNoDeploy(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(uninspected))
	reportAnonymous(t, f, false, skep.TaskContainer_RUNNING, &skep.ReportedVolume{Name: "app_db.1.var.db..build-0123456789ab"})
	expectCarries(t, f, imageDB(newLevel, builtWith("db", "0123456789ab")), "")
}

func TestADependentThatRestartsKeepsItsAnonymousVolume(t *testing.T) {
	t.Parallel()
	queue := func(image string) *skep.StackPart {
		return stacktest.ServicePart(stacktest.ContainerService("app_queue", image, 1))
	}
	follows := func(s *skep.StackService) {
		s.Stage, s.DependsOn = 1, []*skep.StackDependency{{Service: "app_queue", Condition: "service_started", Restart: true}}
	}
	f := stacktest.New(t, 1)
	f.MustApply(queue("queue:1"), imageDB(uninspected, follows))
	reportAnonymous(t, f, true, skep.TaskContainer_RUNNING)
	for image, want := range map[string]string{"queue:1": "", "queue:2": "abc>app_db.1.var.db"} {
		if got, err := prepareVolumesFor(t, f, f.Request([]*skep.StackPart{queue(image), imageDB(follows)}), nil); got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", image, got, err, want)
		}
	}
}
