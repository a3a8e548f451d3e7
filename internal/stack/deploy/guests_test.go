package deploy

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

func TestOwnerAnswersForItsGuests(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		owner, guest           skep.ServiceConvergence_State
		declared, brokenBefore bool

		phase   skep.StackDeploy_Phase
		outcome skep.StackDeploy_Outcome
	}{
		"the guest follows":          {owner: converged, guest: converged, phase: skep.StackDeploy_ENDED, outcome: skep.StackDeploy_SUCCEEDED},
		"it is still starting":       {owner: converged, guest: progressing, phase: skep.StackDeploy_WRITING},
		"it exits before the tunnel": {owner: progressing, guest: failed, phase: skep.StackDeploy_WRITING},
		"it breaks":                  {owner: converged, guest: failed, phase: skep.StackDeploy_UNDOING, outcome: skep.StackDeploy_FAILED},
		"it is in the files and breaks": {
			owner: converged, guest: failed, declared: true, phase: skep.StackDeploy_UNDOING, outcome: skep.StackDeploy_FAILED,
		},
		"it is in the files and was broken": {
			owner: converged, guest: failed, declared: true, brokenBefore: true, phase: skep.StackDeploy_ENDED, outcome: skep.StackDeploy_FAILED,
		},
	} {
		members := []member{{name: "vpn", state: progressing}}
		if test.declared {
			members = append(members, member{name: "app", state: progressing, after: "vpn", unchanged: true})
		}
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			if !test.brokenBefore {
				r.record.Services[0].WorkingClients = map[string]string{"app": "app"}
			}
			r.step()
			r.setState("app", test.guest)
			r.setState("vpn", test.owner)
			r.step()
			r.expect(test.phase, test.outcome)
		})
	}
}

func TestUndoForAGuestWaits(t *testing.T) {
	t.Parallel()
	steps := []struct {
		name, failedTask string
		owner            skep.ServiceConvergence_State
		atWork, undone   bool
	}{
		{name: "the guest exits before the tunnel is up", owner: progressing, failedTask: "1"},
		{name: "it has not started since", owner: converged, failedTask: "1"},
		{name: "it exits again while another is at work", owner: converged, failedTask: "2", atWork: true},
		{name: "that work has ended", owner: converged, failedTask: "2", undone: true},
	}
	tryWithEachLeaderChange(t, "the steps", []member{{name: "vpn"}}, func(r *trial) {
		r.record.Services[0].WorkingClients = map[string]string{"app": "app", "db": "db"}
		for _, step := range steps {
			r.members = map[string]member{"vpn": {state: step.owner}, "app": {state: failed, failedTask: step.failedTask}}
			r.waits = map[string][]state.Wait{"db": {{AtWork: step.atWork}}}
			r.step()
			r.check(Decided(r.record) == step.undone, "%s: got %v", step.name, r.record.Phase)
		}
		r.check(r.record.Services[0].ClientFailed, "the undo would take the owner itself for broken, and not spare its data")
	})
}

func TestExpectGuest(t *testing.T) {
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
		guest               skep.ServiceConvergence_State
		earlier             deploys
		unchanged, declared bool
		givenUp             uint64

		awaited, warned bool
	}{
		"it works":                      {guest: converged, awaited: true},
		"its owner is unchanged":        {guest: converged, unchanged: true},
		"it has never become ready":     {guest: progressing, warned: true},
		"it is down and in the files":   {guest: failed, declared: true},
		"a running deploy restarts it":  {guest: progressing, earlier: deploys{running}, awaited: true},
		"its undo was hurried":          {guest: failed, earlier: deploys{broke, ended(skep.StackDeploy_SUPERSEDED)}, awaited: true},
		"a retry":                       {guest: failed, earlier: deploys{broke}, unchanged: true, awaited: true},
		"a retry after other services":  {guest: failed, earlier: deploys{broke, {}}, unchanged: true, awaited: true},
		"a retry after a whole deploy":  {guest: failed, earlier: deploys{broke, whole}, unchanged: true, awaited: true},
		"nothing would restart it":      {guest: failed, givenUp: 1, earlier: deploys{running}, warned: true},
		"a repair":                      {guest: failed, earlier: deploys{broke}, warned: true},
		"it broke after the undo ended": {guest: failed, earlier: deploys{broke, ended(skep.StackDeploy_SUCCEEDED)}, unchanged: true, warned: true},
		"it is down at a second up":     {guest: failed, unchanged: true, warned: true},
	} {
		d := &skep.StackDeploy{Services: []*skep.DeployedService{{Name: "vpn", Changed: !test.unchanged}}}
		if test.declared {
			d.Services = append(d.Services, &skep.DeployedService{Name: "app"})
		}
		app := &api.Service{Id: "id", Spec: specOf("app", "app", 1)}
		ExpectGuest(d, test.earlier, "vpn", app, &skep.ServiceConvergence{State: test.guest, Running: 1, GivenUp: test.givenUp})
		awaited, warned := d.Services[0].WorkingClients["app"] == "id", len(d.Warnings) > 0
		if awaited != test.awaited || warned != test.warned {
			t.Errorf("%s: got %v", name, d)
		}
	}
}

func TestUndoRevertsASparedOwnerOnlyForItsGuest(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		guest, cache                   skep.ServiceConvergence_State
		brokenBefore, added, dependent bool
		worksFromWrite                 int

		steps string
	}{
		"the guest recovers":              {guest: converged, cache: converged, steps: "cache, app, prune collect"},
		"it is slow":                      {guest: progressing, cache: converged, steps: "cache, app"},
		"another service is returning":    {guest: failed, cache: progressing, steps: "cache, app"},
		"it did not work before":          {guest: failed, cache: converged, brokenBefore: true, steps: "cache, app, prune"},
		"a new service may be in the way": {guest: failed, cache: converged, added: true, steps: "cache, app, prune, app, vpn, app, prune"},
		"only its dependent is starting":  {guest: failed, cache: progressing, dependent: true, steps: "app, app, vpn, app"},
		"its last try succeeds":           {guest: failed, cache: converged, worksFromWrite: 2, steps: "cache, app, app, prune collect"},
		"it needs the old owner":          {guest: failed, cache: converged, worksFromWrite: 3, steps: "cache, app, app, vpn, app, prune collect"},
		"it still fails":                  {guest: failed, cache: converged, steps: "cache, app, app, vpn, app, prune"},
	} {
		members := []member{
			{name: "cache", state: test.cache},
			{name: "app", state: test.guest, after: "vpn", worksFromWrite: test.worksFromWrite},
			{name: "vpn", state: converged},
		}
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.makeUndo("vpn")
			if test.added {
				r.record.Unpruned["sidecar"] = "1"
			}
			if test.dependent {
				r.files.Services[0].DependsOn = []*skep.StackDependency{{Service: "app"}}
				r.record.Services[0].Written, r.record.Services[0].Id = true, "cache"
			}
			if !test.brokenBefore {
				ServiceOf(r.record, "vpn").WorkingClients = map[string]string{"app": "app"}
			}
			r.step()
			r.expectWrites(test.steps)
		})
	}
}

func TestLastTryOfAGuestWaitsForARemovedSidecar(t *testing.T) {
	t.Parallel()
	members := []member{{name: "vpn", state: converged}, {name: "app", state: failed, after: "vpn"}}
	for name, test := range map[string]struct {
		spared          []string
		neverStops      bool
		before, finally string
		outcome         skep.StackDeploy_Outcome
	}{
		"the owner is spared": {
			spared: []string{"vpn"}, before: "app, prune", finally: "app, prune, app, prune collect", outcome: skep.StackDeploy_SUCCEEDED,
		},
		"it is reverted anyway": {
			before: "vpn, app, prune", finally: "vpn, app, prune, app, prune collect", outcome: skep.StackDeploy_SUCCEEDED,
		},
		"the sidecar never stops": {
			spared: []string{"vpn"}, neverStops: true, before: "app, prune", finally: "app, prune, app, prune", outcome: skep.StackDeploy_FAILED,
		},
	} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.makeUndo(test.spared...)
			state.SetHostSettings(r.files.Services[1].Spec.Task.GetContainer(), state.HostSettings{NetworkOf: "vpn"})
			ServiceOf(r.record, "vpn").WorkingClients = map[string]string{"app": "app"}
			r.record.Unpruned["sidecar"] = "1"
			r.stopping = map[string]Stopping{"sidecar": {LeavesNetworkOf: "vpn"}}
			r.runFor(timeout / 2)
			r.expectWrites(test.before)
			text := ServiceOf(r.run.Report(), "app").Text
			r.check(text == "waits for sidecar to stop", "got the progress %q", text)

			if !test.neverStops {
				r.stopping = nil
				r.setState("app", converged)
			}
			r.runFor(2 * timeout)
			r.expectWrites(test.finally)
			r.expect(skep.StackDeploy_ENDED, test.outcome)
		})
	}
}

func TestUndoRestartsAGuestAlthoughItCannotPrune(t *testing.T) {
	t.Parallel()
	members := []member{{name: "vpn"}, {name: "app", state: failed, worksFromWrite: 2}}
	tryWithEachLeaderChange(t, "a refusal", members, func(r *trial) {
		r.makeUndo("vpn")
		ServiceOf(r.record, "vpn").WorkingClients = map[string]string{"app": "app"}
		r.record.Unpruned["sidecar"] = "1"
		r.pruningRefusal = model.Errorf(model.Denied, "no right")
		r.step()
		r.expectWrites("app, app")
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_REFUSED)
	})
}
