package deploy

import (
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestStepsAndOutcome(t *testing.T) {
	t.Parallel()
	db := func(state skep.ServiceConvergence_State) member { return member{name: "db", state: state} }
	web, independent := member{name: "web", state: converged, after: "db"}, member{name: "web", state: converged}
	for name, test := range map[string]struct {
		members []member
		// The run is atomic or detached, is an undo, or is cancelled after its first steps.
		atomic, detach, undo, cancel bool

		steps   string
		outcome skep.StackDeploy_Outcome
		undone  bool
	}{
		"independent services are written together": {
			members: []member{db(converged), independent},
			steps:   "db web, prune collect", outcome: skep.StackDeploy_SUCCEEDED,
		},
		"a service follows its dependency": {
			members: []member{web, db(converged)},
			steps:   "db, web, prune collect", outcome: skep.StackDeploy_SUCCEEDED,
		},
		"a dependency never converges": {
			members: []member{db(progressing), web},
			steps:   "db", outcome: skep.StackDeploy_TIMED_OUT,
		},
		"a dependency fails": {
			members: []member{db(failed), web},
			steps:   "db", outcome: skep.StackDeploy_FAILED,
		},
		"an optional dependency fails": {
			members: []member{db(failed), {name: "web", state: converged, after: "db", optional: true}},
			steps:   "db, web", outcome: skep.StackDeploy_FAILED,
		},
		"an atomic deploy is undone after a failure": {
			members: []member{db(failed), independent}, atomic: true,
			steps: "db web", outcome: skep.StackDeploy_FAILED, undone: true,
		},
		"an atomic deploy is undone after its timeout": {
			members: []member{db(progressing)}, atomic: true,
			steps: "db", outcome: skep.StackDeploy_TIMED_OUT, undone: true,
		},
		"an atomic deploy is undone after a cancellation": {
			members: []member{db(progressing), web}, atomic: true, cancel: true,
			steps: "db", outcome: skep.StackDeploy_CANCELLED, undone: true,
		},
		"an unchanged service that fails causes no undo": {
			members: []member{{name: "db", state: failed, unchanged: true}, independent}, atomic: true,
			steps: "db web, prune", outcome: skep.StackDeploy_FAILED,
		},
		"an unchanged service that never converges causes no undo": {
			members: []member{{name: "db", state: progressing, unchanged: true}, independent}, atomic: true,
			steps: "db web, prune", outcome: skep.StackDeploy_FAILED,
		},
		"another client has changed an unchanged service": {
			members: []member{{name: "db", unchanged: true, modified: true}, independent},
			steps:   "db web, prune", outcome: skep.StackDeploy_CONFLICT,
		},
		"a detached deploy prunes without waiting": {
			members: []member{db(progressing)}, detach: true,
			steps: "db, prune collect", outcome: skep.StackDeploy_TIMED_OUT,
		},
		"an undo writes every service after a failure": {
			members: []member{db(failed), web}, undo: true,
			steps: "db, web, prune", outcome: skep.StackDeploy_FAILED,
		},
		"an undo writes every service after its timeout, and cannot be cancelled": {
			members: []member{db(progressing), web}, undo: true, cancel: true,
			steps: "db, web, prune", outcome: skep.StackDeploy_TIMED_OUT,
		},
		"an undo leaves another client's change": {
			members: []member{{name: "db", modified: true}, web}, undo: true,
			steps: "db, web, prune collect", outcome: skep.StackDeploy_SUCCEEDED,
		},
	} {
		tryWithEachLeaderChange(t, name, test.members, func(r *trial) {
			r.record.Options.Atomic, r.record.Options.Detach = test.atomic, test.detach
			if test.undo {
				r.makeUndo()
			}
			r.step()
			if test.cancel {
				r.cancel()
			}
			r.runFor(3 * timeout)

			phase := skep.StackDeploy_ENDED
			if test.undone {
				phase = skep.StackDeploy_UNDOING
			}
			r.expect(phase, test.outcome)
			r.expectWrites(test.steps)
		})
	}
}

func TestWaitingStoresNothing(t *testing.T) {
	t.Parallel()
	withdrawing := &skep.ServiceConvergence{State: progressing, Desired: 1, Withdrawn: 1}
	r := newTrial(t, member{name: "web", status: withdrawing})
	r.record.Options.ExemptStopDelays = true
	r.step()
	saves := r.saves
	r.runFor(3 * timeout)
	r.expect(skep.StackDeploy_WRITING, skep.StackDeploy_PENDING)
	r.check(r.saves == saves, "the record was stored %d times during a stop delay", r.saves-saves)
}

func TestConditionsOfADependency(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		condition   string
		status      *skep.ServiceConvergence
		healthCheck bool
		reached     bool
		want        bool
	}{
		"not yet observed":            {condition: conditionStarted},
		"one of two has started":      {condition: conditionStarted, status: &skep.ServiceConvergence{Desired: 2, UpToDate: 1}},
		"both have started":           {condition: conditionStarted, status: &skep.ServiceConvergence{Desired: 2, UpToDate: 2}, want: true},
		"starting":                    {condition: conditionStarted, status: &skep.ServiceConvergence{Desired: 1, Starting: 1}},
		"started but not yet healthy": {condition: conditionStarted, status: &skep.ServiceConvergence{Desired: 1, Starting: 1}, healthCheck: true, want: true},
		"running but not stable":      {condition: "service_healthy", status: &skep.ServiceConvergence{Desired: 1, UpToDate: 1}},
		"stable":                      {condition: "service_healthy", status: &skep.ServiceConvergence{Desired: 1, UpToDate: 1}, reached: true, want: true},
		"stable but not completed":    {condition: conditionCompleted, status: &skep.ServiceConvergence{Desired: 1, UpToDate: 1}, reached: true},
		"completed":                   {condition: conditionCompleted, status: &skep.ServiceConvergence{Desired: 1, Completed: 1}, reached: true, want: true},
	} {
		s := &service{DeployedService: &skep.DeployedService{}, declared: &skep.StackService{Spec: specOf("db", "db", 1)}}
		s.status, s.progress.Reached = test.status, test.reached
		if test.healthCheck {
			s.declared.Spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "check"}}
		}
		if got := new(Run).meets(s, test.condition); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
