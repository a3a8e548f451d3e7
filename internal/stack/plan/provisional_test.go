package plan_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

const (
	firstSeed, secondSeed, thirdSeed = "aaaaaaaaaaaa", "bbbbbbbbbbbb", "cccccccccccc"
	seededVolume                     = "app_db.1.var.db..build-" + firstSeed
	jobVolume                        = "app_db.var.db..job"
)

func asJob(s *skep.StackService) {
	s.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
	s.Spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_NONE}
}

func startsFirst(s *skep.StackService) {
	s.Spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
	s.Spec.Rollback = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
}

// reportWritten has n0 report volumes that have been written to.
func reportWritten(t *testing.T, f stacktest.Fixture, names ...string) {
	t.Helper()
	f.Report("n0")
	report := &skep.VolumeReport{ContainersComplete: true}
	for _, name := range names {
		report.Volumes = append(report.Volumes, &skep.ReportedVolume{Name: name, Written: true})
	}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return claims.Request{NodeID: "n0"}.Record(tx, report) }); err != nil {
		t.Fatal(err)
	}
}

// withUpload returns a swarm whose service has written to the volume of its build.
func withUpload(t *testing.T, edits ...func(*skep.StackService)) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(append(edits, builtWith("db:1", firstSeed))...))
	reportWritten(t, f, seededVolume)
	return f
}

func savedNames(f stacktest.Fixture) (names []string) {
	for _, i := range coverage.Items(f.Store.Read()) {
		names = append(names, i.Name)
	}
	return names
}

func applyWith(t *testing.T, f stacktest.Fixture, part *skep.StackPart, edit func(*apply.Request)) {
	t.Helper()
	r := f.Request([]*skep.StackPart{part})
	edit(r)
	if _, err := f.NewDeployment(r, f.Store).Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func removeDatabase(t *testing.T, f stacktest.Fixture) {
	t.Helper()
	if _, err := f.Control(f.Store).RemoveService(t.Context(), &api.RemoveServiceRequest{ServiceId: deployedDatabase(f).Id}); err != nil {
		t.Fatal(err)
	}
}

func TestRenewingABuiltVolumeWithDataIsALoss(t *testing.T) {
	t.Parallel()
	newSeed := builtWith("db:2", secondSeed)
	for _, isRemoved := range []bool{false, true} {
		f := withUpload(t)
		if got := savedNames(f); !slices.Equal(got, []string{seededVolume}) {
			t.Errorf("a backup has %q", got)
		}
		if isRemoved {
			removeDatabase(t, f)
		}
		expectDataLoss(t, f.MustPlan(imageDB(newSeed)),
			"app_db:/var/db: ", seededVolume, "its build has changed", `'db-db: {name: "`+imageVolume+`"}'`, "as code for good")
		expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:1", firstSeed), renewed("20261231235959"))), "it is renewed", "leave out -V")
		expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:2", ""))), "its build has changed")
		expectDataLoss(t, f.MustPlan(imageDB(newSeed, uninspected)), "its image cannot be read")
		expectDataLoss(t, f.MustPlan(imageDB(newSeed, mounting(api.Mount_BIND, "/srv/db", "/var/db"))), "other storage")

		// These are the good deploys.
		expectCarries(t, f, imageDB(builtWith("db:2", firstSeed), newLevel), "")
		expectCarries(t, f, imageDB(builtWith("db:2", firstSeed), mounting(api.Mount_VOLUME, "app_other", "/other")), "")
		expectCarries(t, f, imageDB(newSeed, mounting(api.Mount_TMPFS, "", "/var/db")), "")
		expectCarries(t, f, imageDB(builtWith("db"+state.UnbuiltTag, ""), uninspected), "")
		expectCarries(t, f, imageDB(newSeed, mounting(api.Mount_VOLUME, imageVolume, "/var/db")), seededVolume+">app_db.1.var.db")
		expectCarries(t, f, imageDB(newSeed, declaredVolume), seededVolume+">app_own")
	}
}

func TestAcceptingTheLossMarksThePathAsCode(t *testing.T) {
	t.Parallel()
	f := withUpload(t)
	applyWith(t, f, imageDB(builtWith("db:2", secondSeed)), func(r *apply.Request) { r.Options.AcceptedLosses = []string{"app_db:/var/db"} })
	f.MustApply(imageDB(builtWith("db:2", secondSeed)))
	reportWritten(t, f, seededVolume, "app_db.1.var.db..build-"+secondSeed)
	if got := savedNames(f); len(got) > 0 {
		t.Errorf("a backup has %q", got)
	}
	// The volume with the upload is never pruned, unlike those that were created for code.
	expectCarries(t, f, imageDB(builtWith("db:3", thirdSeed)), "")
	expectCodeLabel(t, f, true)
	f.MustApply(imageDB(builtWith("db:3", thirdSeed)))
	expectCodeLabel(t, f, true)
	expectCarries(t, f, imageDB(builtWith("db:4", "dddddddddddd")), "-app_db.1.var.db..build-"+secondSeed)

	applyWith(t, f, imageDB(mounting(api.Mount_VOLUME, imageVolume+"..build-"+firstSeed, "/var/db")), func(r *apply.Request) { r.Options.Rollback = true })
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:3", thirdSeed))))
	removeDatabase(t, f)
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:3", thirdSeed))))
}

func TestABuiltVolumeWithoutDataFollowsTheBuildUnasked(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(builtWith("db:1", firstSeed)))
	f.Report("n0", &skep.ReportedVolume{Name: seededVolume}) // as after a search that has timed out
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:2", secondSeed))))

	for target, key := range map[string]string{"/app/node_modules": "app.node_modules", "/app/__pycache__": "app.__pycache__"} {
		filled := func(seed string) *skep.StackPart {
			return imageDB(func(s *skep.StackService) {
				s.Spec.Task.GetContainer().Image = "db:" + seed
				s.MountFacts.Image = &skep.ImageVolumes{Paths: []string{target}, Fingerprints: map[string]string{target: seed}}
			})
		}
		f := stacktest.New(t, 1)
		f.MustApply(filled(firstSeed))
		reportWritten(t, f, "app_db.1."+key+"..build-"+firstSeed)
		if expectDataLoss(t, f.MustPlan(filled(secondSeed))); len(savedNames(f)) > 0 {
			t.Errorf("a backup has %q", savedNames(f))
		}
	}
}

func TestTheBuiltVolumeOfAGlobalServiceIsProtected(t *testing.T) {
	t.Parallel()
	global := func(s *skep.StackService) { s.Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}} }
	f := withUpload(t, global)
	reportWritten(t, f, "app_db.var.db..build-"+firstSeed)
	expectDataLoss(t, f.MustPlan(imageDB(global, builtWith("db:2", secondSeed))), "app_db:/var/db: ")
}

func TestAnAnonymousVolumeMakesAServiceStopFirst(t *testing.T) {
	t.Parallel()
	expectOrder := func(f stacktest.Fixture, data string, want api.UpdateConfig_UpdateOrder) {
		t.Helper()
		spec := deployedDatabase(f).Spec
		if describeData(f) != data || spec.Update.Order != want || spec.Rollback.Order != want {
			t.Errorf("got %q with %v and %v, want %q with %v", describeData(f), spec.Update, spec.Rollback, data, want)
		}
	}
	upgraded := func() stacktest.Fixture {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(startsFirst, uninspected))
		reportAnonymous(t, f, true, skep.TaskContainer_RUNNING)
		if plan := f.MustPlan(imageDB(startsFirst)); plan.GetChanged() {
			t.Errorf("the same files plan %v", plan)
		}
		expectCarries(t, f, imageDB(startsFirst, newLevel), "abc>app_db.1.var.db")
		stacktest.ExpectWarning(t, f.MustPlan(imageDB(startsFirst, newLevel)), "mount a tmpfs there, or name the volume")
		f.MustApply(imageDB(startsFirst, newLevel))
		expectOrder(f, "hold "+imageVolume, api.UpdateConfig_STOP_FIRST)
		return f
	}

	f := upgraded()
	if plan := f.MustPlan(imageDB(startsFirst, newLevel)); plan.GetChanged() {
		t.Errorf("the same files plan %v", plan)
	}
	named := imageDB(startsFirst, newLevel, mounting(api.Mount_VOLUME, imageVolume, "/var/db"))
	expectDataLoss(t, f.MustPlan(named))
	f.MustApply(named)
	expectOrder(f, "hold "+imageVolume, api.UpdateConfig_START_FIRST)

	f = upgraded()
	applyWith(t, f, imageDB(startsFirst, uninspected), func(r *apply.Request) { r.Options.Rollback = true })
	expectOrder(f, "hold "+imageVolume, api.UpdateConfig_STOP_FIRST)

	f = upgraded()
	svc := deployedDatabase(f)
	rollback := &api.UpdateServiceRequest{ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: api.UpdateServiceRequest_PREVIOUS}
	if _, err := f.Control(f.Store).UpdateService(t.Context(), rollback); err != nil {
		t.Fatal(err)
	}
	expectOrder(f, "hold "+imageVolume, api.UpdateConfig_STOP_FIRST)

	temporary := func(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/tmp"} }
	for i, edit := range []func(*skep.StackService){temporary, mounting(api.Mount_TMPFS, "", "/var/db"), builtWith("db", firstSeed)} {
		f := stacktest.New(t, 1)
		f.MustApply(imageDB(startsFirst, edit))
		expectOrder(f, []string{"", "", imageVolume + "..build-" + firstSeed}[i], api.UpdateConfig_START_FIRST)
	}
}

func TestAJobGetsItsVolumeWhenItNextRuns(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(asJob, uninspected))
	if plan := f.MustPlan(imageDB(asJob)); plan.GetChanged() {
		t.Errorf("the same files plan %v", plan)
	}
	applyWith(t, f, imageDB(asJob), func(r *apply.Request) { r.Options.Reruns = []string{"app_db"} })
	if got := describeData(f); got != jobVolume || len(claims.List(f.Store.Read())) > 0 {
		t.Errorf("got %q and the claims %v", got, claims.List(f.Store.Read()))
	}

	scheduled := func(s *skep.StackService) { s.Spec.Annotations.Labels[state.ScheduleLabel] = "0 3 * * *" }
	f = stacktest.New(t, 1)
	f.MustApply(imageDB(asJob, scheduled, uninspected))
	f.MustApply(imageDB(asJob, scheduled))
	s := f.Store.Read()
	if got := describeData(f); got != jobVolume || len(slices.Collect(s.TasksOf(deployedDatabase(f).Id))) > 0 {
		t.Errorf("a scheduled job has %q, or has run", got)
	}
}

func TestTheDataOfAJobIsSavedAndKept(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(asJob))
	reportWritten(t, f, jobVolume)
	if got := savedNames(f); !slices.Equal(got, []string{jobVolume}) {
		t.Errorf("a backup has %q", got)
	}
	expectCarries(t, f, imageDB(asJob, newLevel), "")
	expectCarries(t, f, imageDB(asJob, declaredVolume), jobVolume+">app_own")
	undeclared := func(s *skep.StackService) { s.MountFacts.Image.Paths = nil }
	expectDataLoss(t, f.MustPlan(imageDB(asJob, undeclared)), "app_db:/var/db: ", "no lasting volume")
}

func expectCodeLabel(t *testing.T, f stacktest.Fixture, want bool) {
	t.Helper()
	m := lookup.MountsOf(deployedDatabase(f).Spec.Task)[0]
	hasLabel := m.GetVolumeOptions().GetLabels()[imagevolume.CodeLabel] != ""
	isCode := claims.IsCode(f.Store.Read(), "app_db", m)
	if isCode != want || hasLabel != want {
		t.Errorf("the path is code: %v, and its volume has the label: %v; want %v", isCode, hasLabel, want)
	}
}

func asRollback(r *apply.Request) { r.Options.Rollback = true }

func TestOnlyTheLossToANewBuildMarksThePathAsCode(t *testing.T) {
	t.Parallel()
	accept := func(r *apply.Request) { r.Options.AcceptedLosses = []string{"app_db:/var/db"} }
	f := stacktest.New(t, 1)
	for range 2 { // as for a volume of Compose, and with the flag left in a script
		applyWith(t, f, imageDB(builtWith("db:1", firstSeed)), accept)
		expectCodeLabel(t, f, false)
	}

	f = withUpload(t)
	applyWith(t, f, imageDB(builtWith("db:1", firstSeed), renewed("20261231235959")), accept)
	expectCodeLabel(t, f, false)

	f = withUpload(t)
	removeDatabase(t, f)
	applyWith(t, f, imageDB(builtWith("db:2", secondSeed)), accept)
	expectCodeLabel(t, f, true)
}

func TestWritesThatRelease13ReportsLeadToNoClaim(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(builtWith("db:1", firstSeed)))
	f.Report("n0")
	task := lookup.RunningTasks(f.Store.Read(), deployedDatabase(f))[0]
	m := &skep.WritableMount{Source: seededVolume, Target: "/var/db", Directory: "/docker/volumes/seeded/_data", HasData: true}
	report := &skep.VolumeReport{
		Volumes: []*skep.ReportedVolume{{Name: seededVolume}}, ContainersComplete: true,
		Containers: []*skep.TaskContainer{{TaskId: task.Id, State: skep.TaskContainer_RUNNING, Mounts: []*skep.WritableMount{m}}},
	}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return claims.Request{NodeID: "n0"}.Record(tx, report) }); err != nil {
		t.Fatal(err)
	}
	if got := claims.List(f.Store.Read()); len(got) > 0 {
		t.Errorf("got the claims %v", got)
	}
	if got := coverage.Unsaved(f.Store.Read()); len(got) != 1 || !strings.Contains(got[0].Obstacle, "upgrade Skep") {
		t.Errorf("a backup leaves out %v", got)
	}
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:2", secondSeed))), seededVolume)

	f.Report("n0", &skep.ReportedVolume{Name: seededVolume}) // the upgraded swarmd has found only caches
	expectDataLoss(t, f.MustPlan(imageDB(builtWith("db:2", secondSeed))))
}

func TestAWrittenVolumeWithoutAClaimFailsTheBackup(t *testing.T) {
	t.Parallel()
	f := withUpload(t)
	if got := coverage.Unsaved(f.Store.Read()); len(got) > 0 {
		t.Errorf("with its claim, a backup leaves out %v", got)
	}
	// The report names the volume, which the spec of the task has only as a template.
	task := lookup.RunningTasks(f.Store.Read(), deployedDatabase(f))[0]
	report := &skep.VolumeReport{
		Volumes:    []*skep.ReportedVolume{{Name: seededVolume, Written: true}},
		Containers: []*skep.TaskContainer{{TaskId: task.Id, Mounts: []*skep.WritableMount{{Source: seededVolume, Target: "/var/db"}}}},
	}
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		if err := (claims.Request{NodeID: "n0"}).Record(tx, report); err != nil {
			return err
		}
		_, err := collection.VolumeClaims().Remove(tx, state.VolumeClaimID(claims.List(tx.Snapshot)[0]))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := coverage.Unsaved(f.Store.Read()); len(got) != 1 || got[0].Exempt() != "" || !strings.Contains(got[0].Obstacle, "no claim yet") {
		t.Errorf("without its claim, a backup leaves out %v", got)
	}
}

func TestARollbackKeepsTheDataOfAJob(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(imageDB(asJob, uninspected))
	before := proto.CloneOf(deployedDatabase(f).Spec)
	f.MustApply(imageDB(asJob, newLevel))
	withVolume := proto.CloneOf(deployedDatabase(f).Spec)
	applyWith(t, f, imageDB(asJob, uninspected), asRollback)
	if got := describeData(f); got != jobVolume {
		t.Errorf("after the rollback of the stack, the job has %q", got)
	}
	if got := lookup.MountsOf(imagevolume.Carry(withVolume, before).Task); len(got) != 1 || got[0].Source != jobVolume {
		t.Errorf("after the rollback of the service, the job has %v", got)
	}

	named := imageDB(asJob, declaredVolume)
	imagevolume.MarkCarried(lookup.MountsOf(named.GetService().Spec.Task)[0])
	f.MustApply(named)
	applyWith(t, f, imageDB(asJob, mounting(api.Mount_VOLUME, jobVolume, "/var/db")), asRollback)
	if got := describeData(f); !strings.HasSuffix(got, "app_own") {
		t.Errorf("after its files were moved to a named volume, the job has %q", got)
	}
}

func TestARollbackNamesTheVolumeThatKeepsTheUploads(t *testing.T) {
	t.Parallel()
	f := withUpload(t)
	for seed, want := range map[string]string{secondSeed: "stay in volume " + seededVolume + " on ", firstSeed: ""} {
		r := f.Request([]*skep.StackPart{imageDB(mounting(api.Mount_VOLUME, imageVolume+"..build-"+seed, "/var/db"))})
		asRollback(r)
		plan, err := f.Plan(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		expectDataLoss(t, plan)
		if got := plan.String(); !strings.Contains(got, want) || strings.Contains(got, "no longer backed up") != (want != "") {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestWhichServicesWaitForAProvisionalVolume(t *testing.T) {
	t.Parallel()
	expectHolds := func(what string, f stacktest.Fixture, want bool) {
		t.Helper()
		if got := claims.WaitsForData(f.Store.Read(), deployedDatabase(f)); got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	f := withUpload(t)
	expectHolds("a single service", f, true)
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		labels := map[string]string{state.LocalDataLabel: string(state.LocalDataMove)}
		return tx.Create(&api.Cluster{Id: "cluster", Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default", Labels: labels}}})
	})
	if err != nil {
		t.Fatal(err)
	}
	expectHolds("with a policy of the cluster", f, false)
	expectHolds("three replicas", withUpload(t, func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 3 }), false)

	f = withUpload(t)
	applyWith(t, f, imageDB(builtWith("db:2", secondSeed)), func(r *apply.Request) { r.Options.AcceptedLosses = []string{"app_db:/var/db"} })
	applyWith(t, f, imageDB(mounting(api.Mount_VOLUME, imageVolume+"..build-"+firstSeed, "/var/db")), asRollback)
	expectHolds("a path that is code", f, false)
	s, svc := f.Store.Read(), deployedDatabase(f)
	if got := claims.NewIndex(s).Mounts(s, svc, &api.Task{ServiceId: svc.Id, Slot: 1, Spec: svc.Spec.Task}); len(got) > 0 {
		t.Errorf("a path that is code has the data %v", got)
	}
}

func TestAJobGetsItsAnonymousVolumeFromCompose(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	data := strings.Repeat("a", 64)
	answerPlansWith(f, &skep.VolumeReport{ComposeFolders: []*skep.ComposeFolder{
		{Project: "app", Service: "db", Path: "/volumes/" + data + "/_data", Target: "/var/db"},
		{Project: "app", Service: "db", Path: "/volumes/" + strings.Repeat("b", 64) + "/_data", Target: "/tmp"},
		{Project: "app", Service: "db", Path: "/volumes/" + strings.Repeat("c", 64) + "/_data", Target: "/app/node_modules"},
	}})
	expectDataLoss(t, f.MustPlan(imageDB(asJob)))
	expectCarries(t, f, imageDB(asJob), data+">"+jobVolume)
	withFiles := func(s *skep.StackService) { s.MountFacts.Image.WithFiles = []string{"/var/db"} }
	expectDataLoss(t, f.MustPlan(imageDB(asJob, withFiles)), "app_db:/var/db: ", "no lasting volume")
}
