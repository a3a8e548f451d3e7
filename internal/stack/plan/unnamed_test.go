package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const imageVolume = "app_db.{{.Task.Slot}}.var.db"

// imageDB returns a project's service whose image declares /var/db, after some edits.
func imageDB(edits ...func(*skep.StackService)) *skep.StackPart {
	spec := stacktest.ContainerService("app_db", "db", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	part := stacktest.ServicePart(spec)
	part.GetService().MountFacts = &skep.MountFacts{Image: &skep.ImageVolumes{Paths: []string{"/var/db"}}}
	for _, edit := range edits {
		edit(part.GetService())
	}
	return part
}

func uninspected(s *skep.StackService) { s.MountFacts.Image = nil }
func newLevel(s *skep.StackService)    { s.Spec.Task.GetContainer().Env = []string{"LEVEL=2"} }
func asStackFile(s *skep.StackService) {
	delete(s.Spec.Annotations.Labels, state.ComposeLabel)
	uninspected(s)
}

func mounting(kind api.Mount_Type, source, target string) func(*skep.StackService) {
	return func(s *skep.StackService) {
		c := s.Spec.Task.GetContainer()
		c.Mounts = append(c.Mounts, &api.Mount{Type: kind, Source: source, Target: target})
	}
}

// declaredVolume mounts app_own at /var/db, as files do that declare it.
func declaredVolume(s *skep.StackService) {
	options := &api.Mount_VolumeOptions{Labels: map[string]string{model.StackLabel: "app"}}
	c := s.Spec.Task.GetContainer()
	c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: "app_own", Target: "/var/db", VolumeOptions: options})
}

// withFolder mounts /srv/db, which is of the given kinds on n0, n1 and so on.
func withFolder(kinds ...skep.NodePath_Kind) func(*skep.StackService) {
	return func(s *skep.StackService) {
		uninspected(s)
		mounting(api.Mount_BIND, "/srv/db", "/db")(s)
		for i, kind := range kinds {
			s.MountFacts.Paths = append(s.MountFacts.Paths, &skep.NodePath{NodeId: fmt.Sprint("n", i), Path: "/srv/db", Kind: kind})
		}
	}
}

func deployedDatabase(f stacktest.Fixture) *api.Service {
	svc, _ := f.Store.Read().Services.Named("app_db")
	return svc
}

// describeData returns the policy of the deployed service, and the sources of its mounts.
func describeData(f stacktest.Fixture) string {
	spec := deployedDatabase(f).GetSpec()
	text := spec.Annotations.Labels[state.LocalDataLabel]
	for _, m := range lookup.MountsOf(spec.Task) {
		text += " " + m.Source
	}
	return strings.TrimSpace(text)
}

// reportAnonymous has n0 report the anonymous volume of the running task, and some named volumes.
func reportAnonymous(t *testing.T, f stacktest.Fixture, hasData bool, status skep.TaskContainer_State, volumes ...*skep.ReportedVolume) {
	t.Helper()
	f.Report("n0")
	task := lookup.RunningTasks(f.Store.Read(), deployedDatabase(f))[0]
	m := &skep.WritableMount{Source: "abc", Target: "/var/db", Anonymous: true, Directory: "/docker/volumes/abc/_data", HasData: hasData}
	report := &skep.VolumeReport{Volumes: volumes, ContainersComplete: true, Containers: []*skep.TaskContainer{
		{TaskId: task.Id, Name: "container", State: status, Mounts: []*skep.WritableMount{m}},
	}}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return claims.Request{NodeID: "n0"}.Record(tx, report) }); err != nil {
		t.Fatal(err)
	}
}

// expectDataLoss requires one loss that is described by "NAME: MESSAGE", or none if there are no parts of that.
func expectDataLoss(t *testing.T, plan *skep.StackPlan, parts ...string) {
	t.Helper()
	if len(plan.Problems) > 0 || len(plan.Losses) != min(len(parts), 1) {
		t.Fatalf("got the losses %v and the problems %v, want %q", plan.Losses, plan.Problems, parts)
	}
	for _, part := range parts {
		if got := plan.Losses[0].Name + ": " + plan.Losses[0].Message; !strings.Contains(got, part) {
			t.Errorf("got the loss %q, want %q", got, part)
		}
	}
}

func TestWhichPathsOfAnImageGetAVolume(t *testing.T) {
	t.Parallel()
	const given = "each replica gets a volume"
	for name, c := range map[string]struct {
		edit       func(*skep.StackService)
		want, note string
	}{
		"plain":      {newLevel, "hold " + imageVolume, given},
		"parent":     {mounting(api.Mount_VOLUME, "app_var", "/var"), "hold app_var " + imageVolume, given},
		"anonymous":  {mounting(api.Mount_VOLUME, "", "/var/db/"), "hold " + imageVolume, given},
		"named":      {mounting(api.Mount_VOLUME, "app_own", "/var/db"), "app_own", ""},
		"tmpfs":      {mounting(api.Mount_TMPFS, "", "/var/db"), "", ""},
		"stack file": {asStackFile, "", ""},
		"own policy": {func(s *skep.StackService) { s.Spec.Annotations.Labels[state.LocalDataLabel] = "move" }, "move " + imageVolume, given},
		"with files": {func(s *skep.StackService) { s.MountFacts.Image.WithFiles = []string{"/var/db"} }, "hold " + imageVolume, given},
		"of the files": {func(s *skep.StackService) {
			s.MountFacts.Image.Paths = nil
			mounting(api.Mount_VOLUME, "", "/var/db")(s)
		}, "hold " + imageVolume, ""},
		"built":      {builtWith("db", "0123456789ab"), imageVolume + "..build-0123456789ab", ""},
		"unexamined": {func(s *skep.StackService) { s.MountFacts.Image.Unexamined = []string{"/var/db"} }, "", "could not be read"},
		"temporary":  {func(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/tmp"} }, "app_db.{{.Task.Slot}}.tmp..tmp", ""},
		"global":     {func(s *skep.StackService) { s.Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}} }, "app_db.var.db..node", given},
		"job":        {asJob, jobVolume, ""},
		"parallel job": {func(s *skep.StackService) {
			asJob(s)
			s.Spec.GetReplicatedJob().MaxConcurrent, s.Spec.GetReplicatedJob().TotalCompletions = 2, 2
		}, "", "run in parallel"},
		"job with files": {func(s *skep.StackService) { asJob(s); s.MountFacts.Image.WithFiles = []string{"/var/db"} }, "", "may be code"},
		"start-first with files": {func(s *skep.StackService) {
			startsFirst(s)
			s.MountFacts.Image.WithFiles = []string{"/var/db"}
		}, "", "may be code"},
		"built job":     {func(s *skep.StackService) { asJob(s); builtWith("db", "0123456789ab")(s) }, "", ""},
		"temporary job": {func(s *skep.StackService) { asJob(s); s.MountFacts.Image.Paths = []string{"/tmp"} }, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 1)
			stacktest.ExpectWarning(t, f.MustPlan(imageDB(c.edit)), c.note)
			f.MustApply(imageDB(c.edit))
			if got := describeData(f); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			for _, again := range []*skep.StackPart{imageDB(c.edit), imageDB(c.edit, uninspected)} {
				plan := f.MustPlan(again)
				if stacktest.ExpectWarning(t, plan, ""); plan.GetChanged() {
					t.Errorf("the same files plan %v", plan)
				}
			}
		})
	}
}

func TestADeployedServiceGetsItsVolumeWhenItsTasksChange(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(uninspected))
	if plan := f.MustPlan(imageDB()); plan.GetChanged() {
		t.Errorf("the same files plan %v", plan)
	}
	scaled := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	if plan := f.MustPlan(imageDB(scaled)); len(plan.Changes[0].Fields) != 1 {
		t.Errorf("scaling plans %v", plan)
	}
	expectDataLoss(t, f.MustPlan(imageDB(newLevel)), "app_db:/var/db: app_db.1 may have data", "does not report")

	// The data is carried over at any size, also to a volume that the files name.
	for _, hasData := range []bool{false, true} {
		reportAnonymous(t, f, hasData, skep.TaskContainer_RUNNING)
		expectCarries(t, f, imageDB(), "")
		expectCarries(t, f, imageDB(newLevel), "abc>app_db.1.var.db")
		expectCarries(t, f, imageDB(mounting(api.Mount_VOLUME, "app_own", "/var/db")), "abc>app_own")
		expectCarries(t, f, imageDB(mounting(api.Mount_TMPFS, "", "/var/db")), "")
		expectCarries(t, f, imageDB(newLevel, renewed("20261231235959")), "")
		expectCarries(t, f, imageDB(newLevel, builtWith("db", "0123456789ab")), "abc>app_db.1.var.db..build-0123456789ab")
		expectCarries(t, f, imageDB(builtWith("db:2", "0123456789ab")), "")
		expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_BIND, "/srv/db", "/var/db"))), "app_db:/var/db: app_db.1 would start", "other storage")
	}
	reportAnonymous(t, f, true, skep.TaskContainer_RUNNING, &skep.ReportedVolume{Name: "app_own"})
	expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_VOLUME, "app_own", "/var/db"))), "exists already")
}

func TestAStackFileGetsTheStepsThatCopyItsAnonymousVolume(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(asStackFile))
	reportAnonymous(t, f, true, skep.TaskContainer_RUNNING)
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(newLevel, asStackFile)), "start without what the old ones wrote")

	named := imageDB(asStackFile, mounting(api.Mount_VOLUME, "app_own", "/var/db"))
	stacktest.ExpectWarning(t, f.MustPlan(named),
		"'! docker ps -q --filter volume=app_own | grep . && ! ls -A /docker/volumes/app_own/_data 2>/dev/null | grep . && "+
			"docker pause container && cp -aT /docker/volumes/abc/_data /docker/volumes/abc/_data.copy && docker volume create app_own && "+
			"mv -T /docker/volumes/abc/_data.copy /docker/volumes/app_own/_data' as root on n0")
	copied := &skep.ReportedVolume{Name: "app_own"}
	reportAnonymous(t, f, true, skep.TaskContainer_RUNNING, copied)
	stacktest.ExpectWarning(t, f.MustPlan(named), "give the volume there the content of /docker/volumes/abc/_data")
	reportAnonymous(t, f, true, skep.TaskContainer_PAUSED, copied)
	if plan := f.MustPlan(named); strings.Contains(plan.String(), "anonymous") {
		t.Errorf("after the copy, the files plan %v", plan)
	}
}

func TestAnImageVolumeIsNotExchangedUnasked(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB())
	own := mounting(api.Mount_VOLUME, "app_own", "/var/db")
	undeclared := func(s *skep.StackService) { s.MountFacts.Image.Paths = nil }
	expectDataLoss(t, f.MustPlan(imageDB(own)), "app_db.1.var.db: app_db.1 would start without", "remove that mount")
	expectDataLoss(t, f.MustPlan(imageDB(undeclared)), `'- db-db:/var/db'`, `'db-db: {name: "`+imageVolume+`"}'`)
	expectDataLoss(t, f.MustPlan(imageDB(undeclared, mounting(api.Mount_VOLUME, imageVolume, "/var/db"))))
	expectDataLoss(t, f.MustPlan(imageDB(mounting(api.Mount_TMPFS, "", "/var/db"))))
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(asStackFile)), "would start without volume app_db.1.var.db")

	f.MustApply(imageDB(undeclared))
	stacktest.ExpectWarning(t, f.MustPlan(imageDB()), "it runs without volume app_db.1.var.db")

	f.MustApply(imageDB(own))
	expectDataLoss(t, f.MustPlan(imageDB()), "app_own: app_db.1 would start without", "mount it again")
}

func TestARollbackKeepsAnImageVolumeThatIsInUse(t *testing.T) {
	t.Parallel()
	for _, inUse := range []bool{true, false} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(uninspected))
		write := func(part *skep.StackPart, rollback bool) {
			r := f.Request([]*skep.StackPart{part})
			r.Options.Rollback = rollback
			if _, err := f.NewDeployment(r, f.Store).Apply(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		want := ""
		if write(imageDB(newLevel), false); inUse {
			f.MustApply(imageDB(newLevel))
			want = "hold " + imageVolume
		}
		if write(imageDB(uninspected), true); describeData(f) != want {
			t.Errorf("in use %v: got %q, want %q", inUse, describeData(f), want)
		}
	}
}

func TestTheRollbackOfAServiceKeepsAnImageVolumeThatIsInUse(t *testing.T) {
	t.Parallel()
	for _, inUse := range []bool{true, false} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(uninspected))
		if _, err := f.NewDeployment(f.Request([]*skep.StackPart{imageDB(newLevel)}), f.Store).Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := ""
		if inUse {
			f.MustApply(imageDB(newLevel))
			want = "hold " + imageVolume
		}
		svc := deployedDatabase(f)
		_, err := f.Control(f.Store).UpdateService(t.Context(), &api.UpdateServiceRequest{
			ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: api.UpdateServiceRequest_PREVIOUS,
		})
		if env := deployedDatabase(f).Spec.Task.GetContainer().Env; err != nil || describeData(f) != want || len(env) > 0 {
			t.Errorf("in use %v: got %q, %q and %v, want %q", inUse, describeData(f), env, err, want)
		}
	}
}

func TestARollbackKeepsANamedVolumeThatGotTheFiles(t *testing.T) {
	t.Parallel()
	rollbacks := map[string]func(stacktest.Fixture) error{
		"stack": func(f stacktest.Fixture) error {
			r := f.Request([]*skep.StackPart{imageDB(uninspected)})
			r.Options.Rollback = true
			_, err := f.NewDeployment(r, f.Store).Apply(t.Context())
			return err
		},
		"service": func(f stacktest.Fixture) error {
			svc := deployedDatabase(f)
			_, err := f.Control(f.Store).UpdateService(t.Context(), &api.UpdateServiceRequest{
				ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: api.UpdateServiceRequest_PREVIOUS,
			})
			return err
		},
	}
	for name, rollBack := range rollbacks {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(uninspected))
		reportAnonymous(t, f, true, skep.TaskContainer_RUNNING)
		named := imageDB(declaredVolume, mounting(api.Mount_VOLUME, "app_other", "/other"))
		r := f.Request([]*skep.StackPart{proto.CloneOf(named)})
		if _, err := prepareVolumesFor(t, f, r, nil); err != nil {
			t.Fatal(err)
		}
		f.MustApply(r.Parts...)
		if plan := f.MustPlan(named); plan.GetChanged() {
			t.Errorf("the same files plan %v", plan)
		}
		if err := rollBack(f); err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimPrefix(describeData(f), "hold "); got != "app_own" {
			t.Errorf("the rollback of the %s mounts %q", name, got)
		}
	}
}

func TestARenamedServiceLearnsOfItsImageVolume(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB())
	renamed := func(s *skep.StackService) { s.Spec.Annotations.Name = "app_postgres" }
	stacktest.ExpectWarning(t, f.MustPlan(imageDB(renamed)), `if that service was renamed, mount a volume with 'name: "`+imageVolume+`"'`)
	if plan := f.MustPlan(imageDB(), imageDB(renamed)); strings.Contains(plan.String(), "was renamed") {
		t.Errorf("a second service plans %v", plan)
	}
}

func TestAnAbsoluteFolderHoldsItsService(t *testing.T) {
	t.Parallel()
	const local, missing, other = skep.NodePath_LOCAL_FOLDER, skep.NodePath_MISSING, skep.NodePath_OTHER
	bind := func(source string) func(*skep.StackService) {
		return func(s *skep.StackService) { uninspected(s); mounting(api.Mount_BIND, source, "/x")(s) }
	}
	for name, c := range map[string]struct {
		edit func(*skep.StackService)
		held bool
		note string
	}{
		"local":        {withFolder(local, local), true, "it writes to /srv/db"},
		"no report":    {withFolder(), true, "it writes to /srv/db"},
		"on one node":  {withFolder(missing, local), true, "which lacks /srv/db"},
		"network":      {withFolder(local, other), false, ""},
		"missing":      {withFolder(missing, missing), false, "/srv/db exists on no node that can run it"},
		"socket":       {bind("/srv/app.sock"), false, ""},
		"system":       {bind("/etc/localtime"), false, ""},
		"read-only":    {func(s *skep.StackService) { withFolder(local)(s); s.Spec.Task.GetContainer().Mounts[0].Readonly = true }, false, ""},
		"stack file":   {func(s *skep.StackService) { withFolder(local, local)(s); asStackFile(s) }, false, ""},
		"lacking node": {func(s *skep.StackService) { withFolder(missing)(s); asStackFile(s) }, false, "where a task would fail to start"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 2)
			stacktest.ExpectWarning(t, f.MustPlan(imageDB(c.edit)), c.note)
			f.MustApply(imageDB(c.edit))
			s := f.Store.Read()
			if held := claims.WaitsForData(s, deployedDatabase(f)) && len(claims.List(s)) == 1; held != c.held {
				t.Errorf("got %q and the claims %v", describeData(f), claims.List(s))
			}
			if name == "on one node" && claims.List(s)[0].NodeId != "n1" {
				t.Errorf("got the claim %v", claims.List(s)[0])
			}
			silent := func(s *skep.StackService) { s.MountFacts = nil }
			if f.MustPlan(imageDB(c.edit)).GetChanged() || f.MustPlan(imageDB(c.edit, silent)).GetChanged() {
				t.Error("the same files plan a change")
			}
			items := coverage.Items(s)
			undecided := len(items) == 1 && items[0].Exempt() == "" && items[0].Obstacle != ""
			if undecided != c.held {
				t.Errorf("a backup has the items %v", items)
			}
			if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(deployedDatabase(f)) }); err != nil {
				t.Fatal(err)
			}
			if items := coverage.Items(f.Store.Read()); len(items) > 0 {
				t.Errorf("after the removal, a backup has the item %v", items[0])
			}
		})
	}
}

func TestHoldingADeployedFolderRestartsNothing(t *testing.T) {
	t.Parallel()
	asJob := func(s *skep.StackService) {
		s.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
	}
	for _, mode := range []func(*skep.StackService){uninspected, asJob} {
		f := stacktest.New(t, 2)
		f.MustApply(imageDB(mode, withFolder(skep.NodePath_OTHER)))
		c := f.MustPlan(imageDB(mode, withFolder(skep.NodePath_LOCAL_FOLDER, skep.NodePath_MISSING))).Changes[0]
		holds := slices.ContainsFunc(c.Fields, func(f *skep.FieldChange) bool { return f.GetNew() == "hold" })
		if holds == model.Job(deployedDatabase(f).Spec) || len(c.Replaced) > 0 || c.Started > 0 {
			t.Errorf("got the change %v", c)
		}
		f.MustApply(imageDB(mode, withFolder(skep.NodePath_LOCAL_FOLDER, skep.NodePath_MISSING)))
		if listed := claims.List(f.Store.Read()); holds != (len(listed) == 1) {
			t.Errorf("got the claims %v", listed)
		}
	}
}
