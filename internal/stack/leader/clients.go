package leader

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/stack/deploy"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file includes clients in what is done to their owner, the service whose network they use.

// otherClients returns the further services that run in the network of a selected one, sorted.
func otherClients(s *store.Snapshot, stack string, selected []string) (clients []string) {
	for _, v := range object.ServicesOf(s, stack) {
		usesSelected := slices.Contains(selected, state.NetworkGroup(v.Spec)) && !slices.Contains(selected, store.NameOf(v))
		if usesSelected && !model.Job(v.Spec) && !state.StackStopped(v.Spec) {
			clients = append(clients, store.NameOf(v))
		}
	}
	slices.Sort(clients)
	return clients
}

// noteWorkingClients records the clients that have to work after d, and warns of those that it leaves down.
func noteWorkingClients(d *skep.StackDeploy, s *store.Snapshot, now time.Time) {
	if d.Undoes != "" { // it has those of the deploy that it undoes
		return
	}
	earlier := object.DeploysOf(s, d.Stack)
	for _, v := range object.ServicesOf(s, d.Stack) {
		owner := state.HostSettingsOf(v.Spec.GetTask()).NetworkOf
		keepsRunning := !model.Job(v.Spec) && !state.IsOneOff(v.Spec) && !state.StackStopped(v.Spec)
		if owner != "" && keepsRunning {
			deploy.ExpectClient(d, earlier, owner, v, status.Convergence(now, s, v))
		}
	}
}

// clientsToAwait returns the further working clients of the services that the undo of r writes, with their present specs.
// It also names those that have crashed, which may not restart by themselves.
func (r *run) clientsToAwait(s *store.Snapshot, u deploy.Undo) (clients []*skep.StackService, crashed []string) {
	for _, owner := range u.Services {
		ids := deploy.ServiceOf(r.record, owner.Spec.Annotations.Name).GetWorkingClients()
		for _, name := range slices.Sorted(maps.Keys(ids)) {
			v, exists := s.Services.Get(ids[name])
			returns := slices.ContainsFunc(u.Services, func(other *skep.StackService) bool { return other.Spec.Annotations.Name == name })
			if !exists || returns || slices.Contains(u.Remove, name) {
				continue
			}
			clients = append(clients, &skep.StackService{
				Spec: proto.CloneOf(v.Spec), Stage: owner.Stage + 1, DependsOn: dependenciesOf(s, r.record.Stack)[name],
			})
			if c := status.Convergence(r.leader.planner.Now(), s, v); c.State == skep.ServiceConvergence_FAILED || c.Restarts > 0 {
				crashed = append(crashed, name)
			}
		}
	}
	return clients, crashed
}
