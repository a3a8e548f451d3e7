package placement

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// AskOnlyItsMachines returns a context in which a request about a deployed project asks only the machines that have its
// services or their data. It returns ctx if any machine may matter.
func (w Swarm) AskOnlyItsMachines(ctx context.Context, stack string) context.Context {
	r := recordOf(w.s, stack)
	if len(r.NetworkPaths) > 0 { // every machine has a say in that
		return ctx
	}
	var nodeIDs []string
	for _, svc := range w.Services(stack) {
		own, isSettled := w.involvedNodes(svc, r)
		if !isSettled {
			return ctx
		}
		nodeIDs = append(nodeIDs, own...)
	}
	if len(nodeIDs) == 0 {
		return ctx
	}
	return claims.AskOnly(ctx, nodeIDs)
}

// involvedNodes returns the IDs of the nodes with the tasks and the data of svc. isSettled is false if what another node
// has could matter for it.
func (w Swarm) involvedNodes(svc *api.Service, r record) (nodeIDs []string, isSettled bool) {
	if !state.IsProject(svc.Spec) || w.gainsHostNeeds(svc) {
		return nil, false
	}
	first := claims.FirstTask(svc)
	for _, m := range claims.Mounts(svc, first) {
		if !w.claims.Claims(w.s, svc, first, m) {
			return nil, false // its volume may be on any machine
		}
	}
	for _, h := range w.claims.Homes(w.s, first) {
		nodeIDs = append(nodeIDs, h.NodeID())
	}
	for t := range w.s.TasksOf(svc.Id) {
		if t.NodeId != "" && model.Wanted(t.DesiredState) {
			nodeIDs = append(nodeIDs, t.NodeId)
		}
	}
	if !IsSingle(svc.Spec) {
		return nodeIDs, len(boundPaths(svc.Spec)) == 0 && !state.HasHostSettings(svc.Spec.Task)
	}
	n := w.presentNode(svc, r)
	if n == nil {
		return nodeIDs, true // a new service, which goes to the others
	}
	return append(nodeIDs, n.Id), takesTasks(n) && allows(svc.Spec.Task, n)
}

// gainsHostNeeds reports whether the deploy gives svc a bind mount or a host setting that may decide on its machine.
func (w Swarm) gainsHostNeeds(svc *api.Service) bool {
	stored, _ := w.s.Services.Named(store.NameOf(svc))
	before := boundPaths(stored.GetSpec())
	if slices.ContainsFunc(boundPaths(svc.Spec), func(source string) bool { return !slices.Contains(before, source) }) {
		return true
	}
	had := state.NeedSetOf(state.NeedsOf(stored.GetSpec().GetTask()))
	lacksPin := state.HasHostSettings(svc.Spec.Task) && pin.Node(stored.GetSpec().GetTask()) == ""
	isNew := func(need state.Need) bool { return !had.Has(need) || lacksPin }
	return slices.ContainsFunc(state.NeedsOf(svc.Spec.Task), isNew)
}

// ForStack returns a function that applies [Swarm.AskOnlyItsMachines] to the services that are deployed at the time.
func ForStack(from *store.Store) func(ctx context.Context, stack string) context.Context {
	return func(ctx context.Context, stack string) context.Context {
		s := from.Read()
		return New(s, claims.NewIndex(s)).AskOnlyItsMachines(ctx, stack)
	}
}
