package placement

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file finds out which machine a service has, and keeps the record up to date.

// machine is where a service belongs. The zero value stands for none.
type machine struct {
	// node is nil if it has been removed from the swarm.
	node *api.Node
	// planned means that a deploy has chosen it, and the service has had no task yet.
	planned bool
	// released means that a claim of the service there has been released since it last ran.
	released bool
}

// MachineOf returns the node on which a single service runs, last ran or is going to start. It returns nil if there is
// none, or if that node has been removed.
func (w Swarm) MachineOf(svc *api.Service) *api.Node {
	return w.machineOf(svc, recordOf(w.s, claims.StackOf(svc))).node
}

func (w Swarm) machineOf(svc *api.Service, r record) machine {
	if n := w.witnessedNode(svc); n != nil {
		return machine{node: n}
	}
	if m, planned := r.find(store.NameOf(svc)); m != nil {
		return machine{node: w.nodeOf(m), planned: planned, released: slices.Contains(m.ReleasedServices, store.NameOf(svc))}
	}
	return machine{node: w.nodeInHistory(svc)}
}

func (w Swarm) nodeOf(m *skep.ProjectMachine) *api.Node {
	return w.claims.NodeNow(w.s, claims.Machine{NodeID: m.NodeId, Hostname: m.Hostname, Addr: m.NodeAddr, SwarmdID: m.SwarmdId})
}

// witnessedNode returns the node on which svc runs and is meant to go on running, or nil. In a handover that is the
// node of the old task, because the new one may yet fail.
func (w Swarm) witnessedNode(svc *api.Service) *api.Node {
	running := slices.DeleteFunc(slices.Collect(w.s.TasksOf(svc.GetId())), func(t *api.Task) bool {
		return t.GetStatus().GetState() != api.TaskState_RUNNING || !w.stays(t)
	})
	if len(running) == 0 {
		return nil
	}
	n, _ := w.s.Nodes.Get(slices.MinFunc(running, model.ByCreation).NodeId)
	return n
}

// stays reports whether t has a node, and nothing is about to take it from there.
func (w Swarm) stays(t *api.Task) bool {
	n, _ := w.s.Nodes.Get(t.GetNodeId())
	return model.Wanted(t.GetDesiredState()) && !model.NodeLost(n) && n.GetSpec().GetAvailability() != api.NodeSpec_DRAIN
}

// nodeInHistory returns the node of the latest task of svc that a node has accepted, or nil. It stands in for the record
// that an older leader has not written.
func (w Swarm) nodeInHistory(svc *api.Service) *api.Node {
	accepted := slices.DeleteFunc(slices.Collect(w.s.TasksOf(svc.GetId())), func(t *api.Task) bool {
		return t.NodeId == "" || t.GetStatus().GetState() == api.TaskState_REJECTED
	})
	if len(accepted) == 0 {
		return nil
	}
	n, exists := w.s.Nodes.Get(slices.MaxFunc(accepted, model.ByCreation).NodeId)
	if !exists {
		return nil
	}
	return w.claims.Successor(w.s, n)
}

// presentNode returns where svc is, as far as the other services of its project are concerned, or nil. A task that
// fails over counts for its new node at once, so that the others follow it.
func (w Swarm) presentNode(svc *api.Service, r record) *api.Node {
	if n, pinned := w.s.Nodes.Get(pin.Node(svc.GetSpec().GetTask())); pinned {
		return n
	}
	if n := w.witnessedNode(svc); n != nil {
		return n
	}
	for t := range w.s.TasksOf(svc.GetId()) {
		if w.stays(t) && !model.Terminal(t.GetStatus().GetState()) {
			n, _ := w.s.Nodes.Get(t.NodeId)
			return n
		}
	}
	return w.machineOf(svc, r).node
}

// Machines returns the machines of the single services of a stack, sorted by service. For a project that has been removed,
// it returns those to which its services would return.
func (w Swarm) Machines(stack string) []*skep.ServiceMachine {
	var machines []*skep.ServiceMachine
	add := func(service string, n *api.Node) {
		if n != nil {
			machines = append(machines, &skep.ServiceMachine{Stack: stack, Service: service, NodeId: n.Id})
		}
	}
	r, services := recordOf(w.s, stack), w.Services(stack)
	for _, svc := range services {
		if IsSingle(svc.Spec) {
			add(store.NameOf(svc), w.presentNode(svc, r))
		}
	}
	if len(services) > 0 {
		return machines
	}
	for _, m := range r.Machines {
		for _, name := range m.Services {
			add(name, w.nodeOf(m))
		}
	}
	return machines
}

// IsStale reports whether [Swarm.Correct] would write.
func (w Swarm) IsStale(svc *api.Service) bool {
	r, known := w.corrected(svc)
	return known && r.changes(w.s)
}

// Correct brings the record of svc, which may be nil, into line with its tasks.
func (w Swarm) Correct(svc *api.Service, out collection.Writer) {
	if r, known := w.corrected(svc); known {
		r.write(w.s, out)
	}
}

// corrected returns the record of the project of svc with its present machine, and false if there is nothing to learn.
func (w Swarm) corrected(svc *api.Service) (_ record, known bool) {
	if !IsSingle(svc.GetSpec()) {
		return record{}, false
	}
	r := recordOf(w.s, claims.StackOf(svc))
	m := w.machineOf(svc, r)
	if m.node == nil || m.planned || m.released {
		return record{}, false
	}
	if model.NodeLost(m.node) && r.has(svc) {
		return record{}, false // the recorded name and address identify the machine if it joins again
	}
	r.set(w.s, store.NameOf(svc), m.node)
	return r, true
}

// has reports whether r has a machine on which svc has had a task.
func (r record) has(svc *api.Service) bool {
	m, planned := r.find(store.NameOf(svc))
	return m != nil && !planned
}

// Assigned records the node of t if that is the first of its service. A later node counts only once a task has run there,
// so that an image which no node can pull does not take the service away.
func (w Swarm) Assigned(t *api.Task, out collection.Writer) {
	if svc, _ := w.s.Services.Get(t.GetServiceId()); IsSingle(svc.GetSpec()) && !recordOf(w.s, claims.StackOf(svc)).has(svc) {
		w.Ran(t, out)
	}
}

// Ran records the node of t, which has just ended, unless another task of its service runs. A short task may never have
// been seen running.
func (w Swarm) Ran(t *api.Task, out collection.Writer) {
	svc, _ := w.s.Services.Get(t.GetServiceId())
	n, _ := w.s.Nodes.Get(t.GetNodeId())
	if !IsSingle(svc.GetSpec()) || n == nil || w.witnessedNode(svc) != nil {
		return
	}
	r := recordOf(w.s, claims.StackOf(svc))
	r.set(w.s, store.NameOf(svc), n)
	r.write(w.s, out)
}

// Send makes a node the machine of some services of a stack, and reports whether it has written. A task that still runs
// elsewhere takes that back, unless its node is down or drained. So stop the tasks first.
func Send(s *store.Snapshot, out collection.Writer, stack string, services []string, to *api.Node) bool {
	r := recordOf(s, stack)
	for _, name := range services {
		r.set(s, name, to)
	}
	return r.write(s, out)
}
