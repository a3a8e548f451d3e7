package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/restore"
	"skep/internal/state"
	"skep/store/revision"
)

func TestRestoreOfAnEarlierRevisionNamesBothChoices(t *testing.T) {
	t.Parallel()
	const (
		stopped     = " " + state.StackStoppedLabel + "=true"
		withData    = "run 'swarmctl stack rollback --to 1 --with-data --snapshot s0 shop'"
		onlyTheCode = "run 'swarmctl stack rollback --to 1 shop'"
	)
	ofStack, byName := &request{Stack: "shop"}, &request{Name: "data"}
	for name, c := range map[string]struct {
		label   string
		request *request
		edit    func(*skep.BackedUpStack)
		// plan is a part of what precedes the question. back and forward are parts of the closing notes.
		plan, back, forward string
	}{
		"a stopped stack": {label: stopped, request: ofStack, plan: onlyTheCode + " afterwards", back: onlyTheCode, forward: "stack start shop"},
		"a running stack": {request: ofStack, plan: withData + " instead", back: withData, forward: "stack restart shop"},
		"one volume":      {request: byName, plan: withData + " instead", back: withData, forward: "stack restart shop"},
		"after a failed rollback": {
			request: ofStack, edit: func(s *skep.BackedUpStack) { s.AfterFailedRollback = true }, plan: "may have migrated", forward: "stack restart shop",
		},
		"with another image": {
			request: ofStack, edit: func(s *skep.BackedUpStack) { s.Differs = true }, plan: "had another image", forward: "stack restart shop",
		},
		"of a stack that was removed since": {
			request: ofStack, edit: func(s *skep.BackedUpStack) { s.DeployedAt = &timestamppb.Timestamp{Seconds: 1} },
			plan: "does not have the revision", forward: "stack restart shop",
		},
	} {
		s, snapshots := shopSwarm(t, "db a data SHOP"+c.label), runsOf("data@a")
		svc, _ := s.Store.Read().Services.Named("db")
		for i, at := range []*timestamppb.Timestamp{snapshots[0].Mark.Order, timestamppb.Now()} {
			r := &skep.StackRevision{Time: at, Outcome: skep.StackRevision_SUCCEEDED, RecordId: fmt.Sprint(i)}
			if err := revision.Add(t.Context(), s.Store, "shop", r, &skep.StackContent{Services: []*skep.StackService{{Spec: svc.Spec}}}); err != nil {
				t.Fatal(err)
			}
		}
		saved := &skep.BackedUpStack{Name: "shop", Revision: 1, DeployedAt: snapshots[0].Mark.Order}
		if c.edit != nil {
			c.edit(saved)
		}
		snapshots[0].Context = &skep.BackupContext{Stacks: []*skep.BackedUpStack{saved}}
		plan := restore.Plan(s.Store.Read(), snapshots, noManifest, c.request)
		notes := strings.Join(plan.Notes, "\n")
		hasWayBack := strings.Contains(notes, c.back) && strings.Contains(notes, "rollback") == (c.back != "")
		if !strings.Contains(plan.RevisionNote, c.plan) || !hasWayBack || !strings.Contains(notes, c.forward) {
			t.Errorf("%s: got %q, and then %q", name, plan.RevisionNote, notes)
		}
	}
}

func TestDumpIsComparedOnlyWithDumps(t *testing.T) {
	t.Parallel()
	const large, small = 50 << 20, 4 << 10
	for name, c := range map[string]struct{ snapshots, says string }{
		"after files":  {snapshots: "data@a - data@a-output:OUTPUT"},
		"after a dump": {snapshots: "data@a-output:OUTPUT - data@a-output:OUTPUT", says: "had shrunk"},
	} {
		s, snapshots := shopSwarm(t, "db a data DUMP LOAD"), runsOf(c.snapshots)
		snapshots[0].SizeBytes, snapshots[1].SizeBytes = new(uint64(large)), new(uint64(small))
		expectPlan(t, name, restore.Plan(s.Store.Read(), snapshots, noManifest, &request{Name: "data"}), "a: data=s1 load[data]", c.says)
	}
}

func TestPlanWarnsOfABackupDuringACrashLoop(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		crashing   []int
		request    *request
		want, says string
	}{
		"by name":          {[]int{1, 2}, &request{Name: "data"}, "a: data=s2", "to restore that, use --snapshot s0"},
		"of the stack":     {[]int{2}, &request{Stack: "shop"}, "a: data=s2", "to restore that, use --snapshot s1"},
		"from the start":   {[]int{0, 1, 2}, &request{Name: "data"}, "a: data=s2", "db was crashing, so its data may be damaged; the repository has none"},
		"the one before":   {[]int{1, 2}, &request{Name: "data", Snapshot: "s0"}, "a: data=s0", ""},
		"after the repair": {[]int{1}, &request{Name: "data"}, "a: data=s2", ""},
	} {
		s, snapshots := shopSwarm(t, "db a data SHOP"), runsOf("data@a - data@a - data@a")
		for _, i := range c.crashing {
			snapshots[i].Context = &skep.BackupContext{Crashing: []string{"db"}}
		}
		expectPlan(t, name, restore.Plan(s.Store.Read(), snapshots, noManifest, c.request), c.want, c.says)
	}
}
