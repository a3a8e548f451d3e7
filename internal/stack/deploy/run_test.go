package deploy

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
)

const (
	converged   = skep.ServiceConvergence_CONVERGED
	progressing = skep.ServiceConvergence_PROGRESSING
	failed      = skep.ServiceConvergence_FAILED
	timeout     = time.Minute
)

// member is a service of a test's stack.
type member struct {
	name string
	// state is its status from the moment that it is written.
	state skep.ServiceConvergence_State
	// after is the service that it depends on.
	after               string
	optional, unchanged bool
	// modified is set if another client has changed it.
	modified   bool
	failedTask string
}

// swarm is a [Swarm] that accepts every write.
type swarm struct {
	members map[string]member
	// steps has the services of each write, or "prune" and "collect".
	steps []string
}

func (s *swarm) Statuses(_ context.Context, ids []string) (map[string]*skep.ServiceConvergence, error) {
	statuses := map[string]*skep.ServiceConvergence{}
	for _, id := range ids {
		statuses[id] = &skep.ServiceConvergence{State: s.members[id].state, Desired: 1, FailedTaskId: s.members[id].failedTask}
	}
	return statuses, nil
}

func (s *swarm) Apply(_ context.Context, options *skep.StackOptions) (*skep.ApplyStackResponse, error) {
	step, response := slices.Clone(options.Services), &skep.ApplyStackResponse{}
	if options.PruneRest {
		step = append(step, "prune")
	}
	if options.Collect {
		step = append(step, "collect")
	}
	s.steps = append(s.steps, strings.Join(step, " "))
	for _, name := range options.Services {
		if s.members[name].modified {
			response.Modified = append(response.Modified, name)
		} else {
			response.Services = append(response.Services, &api.Service{Id: name, Spec: specOf(name, name, 1)})
		}
	}
	return response, nil
}

func (*swarm) Save(context.Context, *skep.StackDeploy) error { return nil }

func newStack(members []member) (*swarm, Files, *skep.StackPlan) {
	s, files, plan := &swarm{members: map[string]member{}}, Files{Options: &skep.StackOptions{Name: "app"}}, &skep.StackPlan{}
	for _, m := range members {
		s.members[m.name] = m
		declared := &skep.StackService{Spec: specOf(m.name, m.name, 1)}
		if m.after != "" {
			declared.DependsOn = []*skep.StackDependency{{Service: m.after, Optional: m.optional}}
		}
		files.Services = append(files.Services, declared)
		action := skep.StackChange_CREATE
		if m.unchanged {
			action = skep.StackChange_NONE
		}
		plan.Changes = append(plan.Changes, change(m.name, action))
	}
	return s, files, plan
}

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
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			swarm, files, plan := newStack(test.members)
			now := time.Unix(1e9, 0)
			options := &skep.DeployOptions{Atomic: test.atomic, Detach: test.detach, Timeout: durationpb.New(timeout)}
			record := NewRecord("id", files, options, plan, now)
			if test.undo {
				record.Undoes = "another"
			}
			run := Resume(record, files)
			for end := now.Add(2 * timeout); !Decided(record) && now.Before(end); now = now.Add(time.Second) {
				if err := run.Advance(t.Context(), swarm, func() time.Time { return now }); err != nil {
					t.Fatal(err)
				}
				if test.cancel {
					run.Cancel("a user has cancelled it")
				}
			}

			phase := skep.StackDeploy_ENDED
			if test.undone {
				phase = skep.StackDeploy_UNDOING
			}
			if steps := strings.Join(swarm.steps, ", "); steps != test.steps || record.Outcome != test.outcome || record.Phase != phase {
				t.Errorf("got %q, %v and %v; want %q, %v and %v", steps, record.Outcome, record.Phase, test.steps, test.outcome, phase)
			}
		})
	}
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
		s := &service{declared: &skep.StackService{Spec: specOf("db", "db", 1)}, status: test.status}
		s.progress.Reached = test.reached
		if test.healthCheck {
			s.declared.Spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "check"}}
		}
		if got := s.meets(test.condition); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
