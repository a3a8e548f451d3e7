package deploy

import (
	"slices"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/state"
)

func TestStatesOfAServiceInADeploy(t *testing.T) {
	t.Parallel()
	r := newTrial(t, member{name: "db", state: progressing}, member{name: "web", state: progressing, after: "db"})
	ServiceOf(r.record, "web").WorkingClients = map[string]string{"guest": "guest"}
	for _, step := range []struct {
		name  string
		event func()
		want  serviceState
	}{
		{"its dependency starts", func() {}, statePending},
		{"its dependency has converged", func() { r.setState("db", converged) }, stateConverging},
		{"its old task stops slowly", func() { r.stopping = map[string]Stopping{"web": {Grace: time.Hour}} }, stateStopping},
		{"no node suits it", func() { r.stopping = nil; r.setState("web", skep.ServiceConvergence_STALLED) }, stateStalled},
		{"it converges", func() { r.setState("web", converged) }, stateAwaitsGuest},
		{"so does its guest", func() { r.setState("guest", converged); r.setState("db", progressing) }, stateSettled},
		{"it crashes during a migration", func() { r.setState("web", failed); r.waits = databaseAtWork() }, stateFailing},
		{"the migration has ended", func() { r.waits = map[string][]state.Wait{} }, stateFailed},
	} {
		step.event()
		r.step()
		got := r.run.byName["web"].state()
		r.check(got == step.want, "%s: got state %d, want %d", step.name, got, step.want)
	}
	r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
}

func TestGroupsOfStates(t *testing.T) {
	t.Parallel()
	progressing := []serviceState{stateExitedEarly, stateFailing, stateAwaitsGuest, stateLingering, stateStopping, stateConverging}
	for name, group := range map[string]struct {
		has  func(serviceState) bool
		want []serviceState
	}{
		"unwritten":  {serviceState.unwritten, []serviceState{statePending, stateBlocked}},
		"progresses": {serviceState.progresses, append(slices.Clone(progressing), stateBlocked)},
		"watched":    {serviceState.watched, append(slices.Clone(progressing), stateStalled, stateSettled)},
		"succeeded":  {serviceState.succeeded, []serviceState{stateSettled, stateSkipped, stateSpared}},
	} {
		for s := range stateFailed + 1 {
			if group.has(s) != slices.Contains(group.want, s) {
				t.Errorf("%s is %t for state %d", name, group.has(s), s)
			}
		}
	}
}

func TestFailureOfAChangeOutranksThatOfAnUnchangedService(t *testing.T) {
	t.Parallel()
	members := []member{{name: "cache", state: failed, unchanged: true}, {name: "web", state: failed}}
	for name, c := range map[string]struct {
		undo bool
		want string
	}{"a deploy": {false, "web"}, "an undo reports its first failure": {true, "cache"}} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			if c.undo {
				r.makeUndo()
			}
			r.step()
			r.check(r.record.FailedService == c.want, "got %s", r.result())
		})
	}
}
