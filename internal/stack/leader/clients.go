package leader

import (
	"maps"
	"slices"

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

// noteWorkingClients records the clients that have to work again after d has changed their owner. Those include
// the ones that an older deploy, which d supersedes, has restarted.
func (l *Leader) noteWorkingClients(d *skep.StackDeploy, older []*run) {
	if d.Operation != skep.StackDeploy_DEPLOY || d.Undoes != "" { // these list the clients among their services
		return
	}
	s := l.planner.Store.Read()
	for _, name := range otherClients(s, d.Stack, slices.Collect(maps.Keys(deploy.Touched(d)))) {
		v, _ := s.Services.Named(name)
		owner := deploy.ServiceOf(d, state.NetworkGroup(v.Spec))
		if owner == nil || state.IsOneOff(v.Spec) {
			continue
		}
		c := status.Convergence(l.planner.Now(), s, v)
		starts := c.State == skep.ServiceConvergence_PROGRESSING && c.Restarts == 0 // as after a restart of its owner
		works := starts || c.State == skep.ServiceConvergence_CONVERGED && c.Running > 0
		awaits := func(other *run) bool {
			return deploy.ServiceOf(other.record, owner.Name).GetWorkingClients()[name] == v.Id
		}
		if !works && !slices.ContainsFunc(older, awaits) {
			continue
		}
		if owner.WorkingClients == nil {
			owner.WorkingClients = map[string]string{}
		}
		owner.WorkingClients[name] = v.Id
	}
}

// clientsToAwait returns the working clients of the services that the undo of r writes, with their present specs.
// It also names those that have crashed, which may not restart by themselves.
func (r *run) clientsToAwait(s *store.Snapshot, owners []*skep.StackService) (clients []*skep.StackService, crashed []string) {
	for _, owner := range owners {
		ids := deploy.ServiceOf(r.record, owner.Spec.Annotations.Name).GetWorkingClients()
		for _, name := range slices.Sorted(maps.Keys(ids)) {
			v, exists := s.Services.Get(ids[name])
			if !exists {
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
