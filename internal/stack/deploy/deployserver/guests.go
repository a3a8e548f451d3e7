package deployserver

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/service/depends"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A guest is a service that runs in the network namespace of another service (network_mode: service:NAME). This file extends
// the operations on that other service to its guests.

// otherGuests returns the sorted names of the guests of the selected services, except guests that are selected themselves.
func otherGuests(s *store.Snapshot, stack string, selected []string) (guests []string) {
	for _, v := range lookup.ServicesOf(s, stack) {
		usesSelected := slices.Contains(selected, state.NetworkGroup(v.Spec)) && !slices.Contains(selected, store.NameOf(v))
		if usesSelected && !model.Job(v.Spec) && !state.StackStopped(v.Spec) {
			guests = append(guests, store.NameOf(v))
		}
	}
	slices.Sort(guests)
	return guests
}

// noteWorkingGuests records the guests that have to work after d, and adds a warning for each guest that d leaves down.
func noteWorkingGuests(d *skep.StackDeploy, s *store.Snapshot, now time.Time) {
	if d.Undoes != "" { // an undo has the guests of the deploy that it undoes
		return
	}
	earlier := lookup.DeploysOf(s, d.Stack)
	for _, v := range lookup.ServicesOf(s, d.Stack) {
		owner := state.HostSettingsOf(v.Spec.GetTask()).NetworkOf
		keepsRunning := !model.Job(v.Spec) && !state.IsOneOff(v.Spec) && !state.StackStopped(v.Spec)
		if owner != "" && keepsRunning {
			deploy.ExpectGuest(d, earlier, owner, v, status.Convergence(now, s, v))
		}
	}
}

// guestsToAwait returns the working guests of the services that the undo of r writes, with their present specs. It omits
// guests that the undo already writes or removes. The second result names the guests that have crashed, which may not
// restart by themselves.
func (r *run) guestsToAwait(s *store.Snapshot, u deploy.Undo) (guests []*skep.StackService, crashed []string) {
	for _, owner := range u.Services {
		ids := deploy.WorkingGuests(deploy.ServiceOf(r.record, owner.Spec.Annotations.Name))
		for _, name := range slices.Sorted(maps.Keys(ids)) {
			v, exists := s.Services.Get(ids[name])
			returns := slices.ContainsFunc(u.Services, func(other *skep.StackService) bool { return other.Spec.Annotations.Name == name })
			if !exists || returns || slices.Contains(u.Remove, name) {
				continue
			}
			guests = append(guests, &skep.StackService{
				Spec: proto.CloneOf(v.Spec), Stage: owner.Stage + 1, DependsOn: depends.Of(s, r.record.Stack)[name],
			})
			if c := status.Convergence(r.leader.planner.Now(), s, v); c.State == skep.ServiceConvergence_FAILED || c.Restarts > 0 {
				crashed = append(crashed, name)
			}
		}
	}
	return guests, crashed
}
