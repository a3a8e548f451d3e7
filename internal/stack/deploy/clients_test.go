package deploy

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func TestOwnerAnswersForItsClients(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		owner, client          skep.ServiceConvergence_State
		declared, brokenBefore bool

		phase   skep.StackDeploy_Phase
		outcome skep.StackDeploy_Outcome
	}{
		"the client follows":         {owner: converged, client: converged, phase: skep.StackDeploy_ENDED, outcome: skep.StackDeploy_SUCCEEDED},
		"it is still starting":       {owner: converged, client: progressing, phase: skep.StackDeploy_WRITING},
		"it exits before the tunnel": {owner: progressing, client: failed, phase: skep.StackDeploy_WRITING},
		"it breaks":                  {owner: converged, client: failed, phase: skep.StackDeploy_UNDOING, outcome: skep.StackDeploy_FAILED},
		"it is in the files and breaks": {
			owner: converged, client: failed, declared: true, phase: skep.StackDeploy_UNDOING, outcome: skep.StackDeploy_FAILED,
		},
		"it is in the files and was broken": {
			owner: converged, client: failed, declared: true, brokenBefore: true, phase: skep.StackDeploy_ENDED, outcome: skep.StackDeploy_FAILED,
		},
	} {
		members := []member{{name: "vpn", state: progressing}}
		if test.declared {
			members = append(members, member{name: "app", state: progressing, after: "vpn", unchanged: true})
		}
		swarm, files, plan := newStack(members)
		now := time.Unix(1e9, 0)
		record := NewRecord("id", files, &skep.DeployOptions{Atomic: true, Timeout: durationpb.New(timeout)}, plan, now)
		if !test.brokenBefore {
			record.Services[0].WorkingClients = map[string]string{"app": "app"}
		}
		for range 2 { // each step has a new leader
			if err := Resume(record, files).Advance(t.Context(), swarm, func() time.Time { return now }); err != nil {
				t.Fatal(err)
			}
			swarm.members = map[string]member{"app": {state: test.client}, "vpn": {state: test.owner}}
		}
		if record.Phase != test.phase || record.Outcome != test.outcome {
			t.Errorf("%s: got %v and %v", name, record.Phase, record.Outcome)
		}
	}
}

func TestUndoForAClientWaits(t *testing.T) {
	t.Parallel()
	swarm, files, plan := newStack([]member{{name: "vpn"}})
	now := time.Unix(1e9, 0)
	record := NewRecord("id", files, &skep.DeployOptions{Atomic: true, Timeout: durationpb.New(timeout)}, plan, now)
	record.Services[0].WorkingClients = map[string]string{"app": "app", "db": "db"}
	run := Resume(record, files)
	for _, step := range []struct {
		name, failedTask string
		owner            skep.ServiceConvergence_State
		atWork, undone   bool
	}{
		{name: "the client exits before the tunnel is up", owner: progressing, failedTask: "1"},
		{name: "it has not started since", owner: converged, failedTask: "1"},
		{name: "it exits again while another is at work", owner: converged, failedTask: "2", atWork: true},
		{name: "that work has ended", owner: converged, failedTask: "2", undone: true},
	} {
		swarm.members = map[string]member{"vpn": {state: step.owner}, "app": {state: failed, failedTask: step.failedTask}}
		run.NoteWaits(map[string][]state.Wait{"db": {{AtWork: step.atWork}}})
		if err := run.Advance(t.Context(), swarm, func() time.Time { return now }); err != nil {
			t.Fatal(err)
		}
		if Decided(record) != step.undone {
			t.Fatalf("%s: got %v", step.name, record.Phase)
		}
	}
	if !record.Services[0].ClientFailed {
		t.Error("the undo would take the owner itself for broken, and not spare its data")
	}
}

func TestExpectClient(t *testing.T) {
	t.Parallel()
	ended := func(outcome skep.StackDeploy_Outcome) *skep.StackDeploy {
		owner := &skep.DeployedService{Name: "vpn", Changed: true, WorkingClients: map[string]string{"app": "id"}}
		return &skep.StackDeploy{Phase: skep.StackDeploy_ENDED, Outcome: outcome, Services: []*skep.DeployedService{owner}}
	}
	type deploys = []*skep.StackDeploy
	broke, running := ended(skep.StackDeploy_FAILED), ended(skep.StackDeploy_PENDING)
	whole := &skep.StackDeploy{Outcome: skep.StackDeploy_FAILED, Services: []*skep.DeployedService{{Name: "vpn"}, {Name: "app"}}}
	running.Phase = skep.StackDeploy_WRITING
	for name, test := range map[string]struct {
		client              skep.ServiceConvergence_State
		earlier             deploys
		unchanged, declared bool
		givenUp             uint64

		awaited, warned bool
	}{
		"it works":                      {client: converged, awaited: true},
		"its owner is unchanged":        {client: converged, unchanged: true},
		"it has never become ready":     {client: progressing, warned: true},
		"it is down and in the files":   {client: failed, declared: true},
		"a running deploy restarts it":  {client: progressing, earlier: deploys{running}, awaited: true},
		"its undo was hurried":          {client: failed, earlier: deploys{broke, ended(skep.StackDeploy_SUPERSEDED)}, awaited: true},
		"a retry":                       {client: failed, earlier: deploys{broke}, unchanged: true, awaited: true},
		"a retry after other services":  {client: failed, earlier: deploys{broke, {}}, unchanged: true, awaited: true},
		"a retry after a whole deploy":  {client: failed, earlier: deploys{broke, whole}, unchanged: true, awaited: true},
		"nothing would restart it":      {client: failed, givenUp: 1, earlier: deploys{running}, warned: true},
		"a repair":                      {client: failed, earlier: deploys{broke}, warned: true},
		"it broke after the undo ended": {client: failed, earlier: deploys{broke, ended(skep.StackDeploy_SUCCEEDED)}, unchanged: true},
	} {
		d := &skep.StackDeploy{Services: []*skep.DeployedService{{Name: "vpn", Changed: !test.unchanged}}}
		if test.declared {
			d.Services = append(d.Services, &skep.DeployedService{Name: "app"})
		}
		app := &api.Service{Id: "id", Spec: specOf("app", "app", 1)}
		ExpectClient(d, test.earlier, "vpn", app, &skep.ServiceConvergence{State: test.client, Running: 1, GivenUp: test.givenUp})
		awaited, warned := d.Services[0].WorkingClients["app"] == "id", len(d.Warnings) > 0
		if awaited != test.awaited || warned != test.warned {
			t.Errorf("%s: got %v", name, d)
		}
	}
}

func TestUndoRevertsASparedOwnerOnlyForItsClient(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		client, cache                  skep.ServiceConvergence_State
		brokenBefore, added, dependent bool

		steps string
	}{
		"the client recovers":             {client: converged, cache: converged, steps: "cache, app, prune collect"},
		"it is slow":                      {client: progressing, cache: converged, steps: "cache, app"},
		"another service is returning":    {client: failed, cache: progressing, steps: "cache, app"},
		"it did not work before":          {client: failed, cache: converged, brokenBefore: true, steps: "cache, app, prune"},
		"a new service may be in the way": {client: failed, cache: converged, added: true, steps: "cache, app, app prune, vpn, app prune, prune"},
		"only its dependent is starting":  {client: failed, cache: progressing, dependent: true, steps: "app, app, vpn, app"},
		"it still fails":                  {client: failed, cache: converged, steps: "cache, app, app, vpn, app, prune"},
	} {
		swarm, files, plan := newStack([]member{
			{name: "cache", state: test.cache}, {name: "app", state: test.client, after: "vpn"}, {name: "vpn", state: converged},
		})
		now := time.Unix(1e9, 0)
		record := NewRecord("id", files, &skep.DeployOptions{Timeout: durationpb.New(timeout)}, plan, now)
		owner := ServiceOf(record, "vpn")
		record.Undoes, owner.Spared = "other", true
		if test.added {
			record.Unpruned["sidecar"] = "1"
		}
		if test.dependent {
			files.Services[0].DependsOn = []*skep.StackDependency{{Service: "app"}}
			record.Services[0].Written, record.Services[0].Id = true, "cache"
		}
		if !test.brokenBefore {
			owner.WorkingClients = map[string]string{"app": "app"}
		}
		if err := Resume(record, files).Advance(t.Context(), swarm, func() time.Time { return now }); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(swarm.steps, ", "); got != test.steps {
			t.Errorf("%s: got %q, want %q", name, got, test.steps)
		}
	}
}
