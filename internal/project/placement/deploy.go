package placement

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/store"
	"skep/store/collection"
)

// Choice gives the services of a deploy their machines before any of them is written. Otherwise the order of their
// dependencies would decide.
type Choice struct {
	w      Swarm
	record record
	// IsNew is set if the project has no service yet.
	IsNew bool
	// Machine is where the project's new services go, if it suits them. It is nil if no machine takes tasks.
	Machine *api.Node
	// requested is set if the user has chosen Machine.
	requested bool
	presence  presence
	also      func(*api.Service, *api.Node) bool
}

// Choose returns the choice for the deploy that w has from [Swarm.During]. requested is the node that the user wants for
// a new project, or nil. suits says whether a node has what a service needs besides its constraints and paths.
func (w Swarm) Choose(stack string, requested *api.Node, suits func(*api.Service, *api.Node) bool) *Choice {
	c := &Choice{w: w, record: recordOf(w.s, stack), presence: w.presenceOf(stack, nil), also: suits}
	c.IsNew = len(w.During(nil).Services(stack)) == 0
	if c.IsNew {
		for _, m := range c.record.Machines {
			m.PlannedServices = nil // of a deploy that wrote no service
		}
	}
	hasRunBefore := slices.ContainsFunc(w.Services(stack), func(svc *api.Service) bool {
		return IsSingle(svc.Spec) && w.machineOf(svc, c.record).node != nil
	})
	switch {
	case c.IsNew && requested != nil:
		c.record.Machines = nil
		c.Machine, c.requested = requested, true
	case hasRunBefore:
		c.Machine = w.bestForDeployed(c.presence, w.engines(takesTasks))
	default:
		c.Machine = w.bestForNew(stack, c.candidatesForNew(stack), suits)
	}
	return c
}

// candidatesForNew returns the machines that are ready and active. Just after an election, one that has the project's data
// may have yet to reconnect, and so may all.
func (c *Choice) candidatesForNew(stack string) []*api.Node {
	w := c.w
	if len(w.engines(fit.Available)) == 0 {
		return w.engines(takesTasks)
	}
	data := w.claims.DataByNode(w.s, w.Services(stack))
	return w.engines(func(n *api.Node) bool {
		return fit.Available(n) || reconnects(n) && data[n.Id]+c.presence.services[n.Id] > 0
	})
}

// For returns the machine of a declared service, or nil if none suits it. It does not consider the service's own data.
func (c *Choice) For(spec *api.ServiceSpec) *api.Node {
	stored, _ := c.w.s.Services.Named(spec.GetAnnotations().GetName())
	svc := &api.Service{Id: stored.GetId(), Spec: spec}
	if last := c.w.machineOf(svc, c.record).node; IsSingle(spec) && last != nil && allows(spec.Task, last) {
		return last
	}
	if c.Machine != nil && c.w.suits(svc, c.Machine, c.also) {
		return c.Machine
	}
	return c.w.bestForDeployed(c.presence, c.w.engines(func(n *api.Node) bool { return takesTasks(n) && c.w.suits(svc, n, c.also) }))
}

// Requested reports whether Machine is the node that the user has asked for.
func (c *Choice) Requested() bool { return c.requested }

// Changes reports whether [Choice.Store] would write.
func (c *Choice) Changes() bool { return c.completed().changes(c.w.s) }

// Store records the machines of the services that have none, and the paths that are on the network.
func (c *Choice) Store(tx *store.Tx) error {
	r := c.completed()
	if !r.changes(tx.Snapshot) {
		return nil
	}
	if err := forgetOldestProject(tx); err != nil {
		return err
	}
	return collection.ProjectMachines().Put(tx, r.ProjectMachines)
}

func (c *Choice) completed() record {
	w, r := c.w, c.record
	for _, svc := range w.Services(r.Stack) {
		if w.declared[store.NameOf(svc)] == nil || !IsSingle(svc.Spec) || w.machineOf(svc, r).node != nil {
			continue
		}
		if w.isPlacedOtherwise(svc, claims.FirstTask(svc)) {
			continue
		}
		if n := c.For(svc.Spec); n != nil {
			r.plan(w.s, store.NameOf(svc), n)
		}
	}
	r.NetworkPaths = w.networkPaths(r)
	return r
}

// networkPaths returns the bind mounts of a project that are on a network file system. A path about which no node has
// answered stays as it is recorded.
func (w Swarm) networkPaths(r record) []string {
	var paths []string
	for _, svc := range w.Services(r.Stack) {
		facts := w.declared[store.NameOf(svc)].GetMountFacts()
		for _, source := range boundPaths(svc.Spec) {
			isKnown := slices.ContainsFunc(facts.GetPaths(), func(p *skep.NodePath) bool { return p.Path == source })
			if slices.Contains(facts.GetNetworkPaths(), source) || !isKnown && slices.Contains(r.NetworkPaths, source) {
				paths = append(paths, source)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
