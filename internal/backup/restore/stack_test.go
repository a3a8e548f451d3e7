package restore_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/restore"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

func noManifest(*skep.BackupMark) *skep.BackupManifest { return nil }

// runsOf is like snapshotsOf, with one run a day.
func runsOf(text string) []*skep.BackupSnapshot {
	snapshots := snapshotsOf(text)
	for _, s := range snapshots {
		s.Mark = &skep.BackupMark{Order: timestamppb.New(s.Time.AsTime().Truncate(24 * time.Hour))}
	}
	return snapshots
}

func TestPlanOfARun(t *testing.T) {
	t.Parallel()
	const twoRuns = "data@a files@a - data@a files@a"
	labels := strings.NewReplacer("SHOP", model.StackLabel+"=shop", "STOPPED", state.StackStoppedLabel+"=true")
	stack, all := &request{Stack: "shop"}, &request{}
	loseA := func(s swarm) { s.Lose("a") }
	fromFirstRun := func(s swarm) {
		loseA(s)
		plan := &skep.BackupPlan{Schedule: &skep.JobSchedule{Suspended: true}, Forgotten: []*skep.ForgottenPeriod{{Run: runsOf(twoRuns)[0].Mark}}}
		s.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
	}
	disconnect := func(s swarm) {
		s.EditClaims(func(c *skep.VolumeClaim) { c.ServiceId = c.Service })
		s.EditNode("a", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data", Record: &skep.VolumeRecord{Id: "data@a"}}}}
		s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
	}
	breakEngine := func(s swarm) {
		disconnect(s)
		s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.RecordFailure(tx, "no engine") })
	}
	stopWithRoomForOne := func(s swarm) {
		s.SetMemory("b", 4)
		s.Reserve(4)
		for task := range s.Store.Read().Tasks.All() {
			task = model.Shallow(task)
			task.DesiredState = api.TaskState_SHUTDOWN
			s.Do(func(tx *store.Tx) error { return tx.Update(task) })
		}
	}
	for name, c := range map[string]struct {
		services, snapshots string
		arrange             func(swarm)
		request             *request
		want, says          string
	}{
		"the latest":           {request: stack, want: "a: data=s2 files=s3"},
		"by any snapshot":      {request: &request{Stack: "shop", Snapshot: "s0"}, want: "a: data=s0 files=s1"},
		"an unknown snapshot":  {request: &request{Stack: "shop", Snapshot: "x"}, says: "0 snapshots"},
		"an unknown stack":     {request: &request{Stack: "sho"}, says: "has no data"},
		"a partial run":        {snapshots: "data@a files@a - data@a", request: stack, want: "a: data=s0 files=s1", says: "add --snapshot s2"},
		"a chosen partial run": {snapshots: "files@a - data@a - files@a", request: &request{Stack: "shop", Snapshot: "s1"}, want: "a: data=s1 files=s0", says: "gets the earlier"},
		"a later volume":       {snapshots: "data@a - files@a", request: &request{Stack: "shop", Snapshot: "s0"}, want: "a: data=s0", says: "files stays as it is"},
		"different data":       {snapshots: "data@old - data@a files@a", request: stack, says: "choose one with --snapshot"},
		"chosen data":          {snapshots: "data@old - data@a files@a", request: &request{Stack: "shop", Snapshot: "s1"}, want: "a: data=s1 files=s2"},
		"only a part":          {request: &request{Name: "data"}, want: "a: data=s2", says: "keeps its later data, as in volume files"},
		"a lost node":          {arrange: loseA, request: stack, want: "b: data=s2 files=s3"},
		"two nodes":            {services: "db a data SHOP; web b files SHOP", snapshots: "data@a files@b", request: stack, want: "a: data=s0; b: files=s1"},
		"one node cannot": {services: "db a data SHOP; web b files SHOP", snapshots: "data@a files@b",
			arrange: func(s swarm) { s.EditNode("b", func(n *api.Node) { n.Spec.Availability = api.NodeSpec_PAUSE }) }, request: stack, says: "is paused"},
		"a cache stays":       {services: "db a data SHOP; web a files SHOP skep.backup=off", request: stack, want: "a: data=s2"},
		"shared data stays":   {services: "db a data files SHOP; web a files", request: stack, want: "a: data=s2", says: "files is shared"},
		"its own shared data": {services: "db a shop_data SHOP; web a shop_data", snapshots: "shop_data@a", request: stack, want: "a: shop_data=s0"},
		"a dump": {services: "db a data SHOP skep.backup.command=dump; web a files SHOP", snapshots: "data@a-output:OUTPUT files@a - data@a-output:OUTPUT",
			request: &request{Stack: "shop", Snapshot: "s1"}, says: "run: swarmctl volume restore files --snapshot s1"},

		"an earlier state":     {arrange: fromFirstRun, request: all, want: "b: data=s2; c: files=s3", says: "add --snapshot s1"},
		"by name":              {arrange: fromFirstRun, request: &request{Name: "data"}, want: "b: data=s2", says: "add --snapshot s0"},
		"the run of the state": {arrange: fromFirstRun, request: &request{Snapshot: "s1"}, want: "b: data=s0; c: files=s1"},
		"the latest state":     {arrange: fromFirstRun, snapshots: "data@a files@a", request: all, want: "b: data=s0; c: files=s1"},

		"disconnected":          {arrange: disconnect, request: all, want: "b: files=s3", says: "node a still has volume data"},
		"disconnected, by name": {arrange: disconnect, request: &request{Name: "data"}, want: "b: data=s2", says: "still has"},
		"a broken engine":       {arrange: breakEngine, request: all, want: "b: data=s2; c: files=s3"},

		"a stopped stack needs room": {services: "db a data SHOP STOPPED; web b files SHOP STOPPED", arrange: stopWithRoomForOne,
			request: &request{Name: "data", To: "b"}, says: "has no room"},
		"another one has made room": {services: "db a data SHOP STOPPED; web b files STOPPED", arrange: stopWithRoomForOne,
			request: &request{Name: "data", To: "b"}, want: "b: data=s2"},
	} {
		s := backuptest.New(t, labels.Replace(cmp.Or(c.services, "db a data SHOP; web a files SHOP")))
		if c.arrange != nil {
			c.arrange(s)
		}
		plan := restore.Plan(s.Store.Read(), runsOf(cmp.Or(c.snapshots, twoRuns)), noManifest, c.request)
		expectPlan(t, name, plan, c.want, c.says)
	}
}

func TestPlanNamesTheRevisionOfTheRun(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a data node.id==a "+model.StackLabel+"=shop")
	snapshots := runsOf("data@a - data@a - data@a")
	svc, _ := s.Store.Read().Services.Named("db")
	for i, run := range snapshots[1:] {
		r := &skep.StackRevision{Number: uint64(i + 1), Time: run.Mark.Order, Outcome: skep.StackRevision_SUCCEEDED, RecordId: run.Id}
		if err := revision.Add(t.Context(), s.Store, "shop", r, &skep.StackContent{Services: []*skep.StackService{{Spec: svc.Spec}}}); err != nil {
			t.Fatal(err)
		}
	}
	for want, r := range map[string]*request{
		"does not have the revision":     {Stack: "shop", Snapshot: "s0"},
		"--with-data --snapshot s1 shop": {Stack: "shop", Snapshot: "s1"},
		"stack rollback --to 1":          {Stack: "shop", Snapshot: "s1", To: "b"},
		"2, which is still the latest":   {Stack: "shop"},
	} {
		if got := restore.Plan(s.Store.Read(), snapshots, noManifest, r).RevisionNote; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyOnePauseIsOneMoment(t *testing.T) {
	t.Parallel()
	s, snapshots := backuptest.New(t, "db a data log"), runsOf("data@a log@a")
	s.Lose("a")
	plan := restore.Plan(s.Store.Read(), snapshots, noManifest, &request{})
	for name, c := range map[string]struct {
		savedAt  []int64
		warnings int
	}{"one pause": {[]int64{1, 1}, 0}, "two pauses": {[]int64{1, 2}, 1}, "no manifest": {nil, 1}} {
		manifest := &skep.BackupManifest{}
		for i, at := range c.savedAt {
			manifest.Data = append(manifest.Data, &skep.DataBackup{SnapshotId: snapshots[i].Id, SavedAt: &timestamppb.Timestamp{Seconds: at}})
		}
		got := restore.Apart(s.Store.Read(), plan.Restores, func(*skep.BackupMark) *skep.BackupManifest { return manifest })
		if len(got) != c.warnings {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
