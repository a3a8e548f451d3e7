package placement

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

const (
	// maxRemovedServices and maxRemovedProjects limit what is remembered of things that no longer exist.
	maxRemovedServices = 500
	maxRemovedProjects = 200
)

// record is a copy of the stored machines of a project.
type record struct{ *skep.ProjectMachines }

// recordOf returns an empty record if the project has none.
func recordOf(s *store.Snapshot, stack string) record {
	stored, _ := collection.ProjectMachines().Get(s, state.ProjectMachinesID(stack))
	return record{cmp.Or(stored, &skep.ProjectMachines{Stack: stack})}
}

// find returns the machine of a service, or nil.
func (r record) find(service string) (_ *skep.ProjectMachine, planned bool) {
	for _, m := range r.Machines {
		if slices.Contains(m.Services, service) {
			return m, false
		}
		if slices.Contains(m.PlannedServices, service) {
			return m, true
		}
	}
	return nil, false
}

// set gives a service the machine of n.
func (r record) set(s *store.Snapshot, service string, n *api.Node) {
	r.forget(func(name string) bool { return name == service })
	m := r.machine(s, n)
	m.Services = insertSorted(m.Services, service)
}

// plan chooses the machine of n for a service that has had no task.
func (r record) plan(s *store.Snapshot, service string, n *api.Node) {
	r.forget(func(name string) bool { return name == service })
	m := r.machine(s, n)
	m.PlannedServices = insertSorted(m.PlannedServices, service)
}

func insertSorted(names []string, name string) []string {
	i, _ := slices.BinarySearch(names, name)
	return slices.Insert(names, i, name)
}

// machine returns the entry for n, with its present name and address. It adds one if necessary.
func (r record) machine(s *store.Snapshot, n *api.Node) *skep.ProjectMachine {
	i := slices.IndexFunc(r.Machines, func(m *skep.ProjectMachine) bool { return m.NodeId == n.Id })
	if i < 0 {
		i = len(r.Machines)
		r.Machines = append(r.Machines, &skep.ProjectMachine{NodeId: n.Id})
	}
	m := r.Machines[i]
	m.Hostname = state.NodeName(n)
	m.NodeAddr = n.GetStatus().GetAddr()
	m.SwarmdId = pair.MachineOf(s.Nodes.Get, n).Swarmd.GetId()
	return m
}

// forget removes some services.
func (r record) forget(matches func(service string) bool) {
	for _, m := range r.Machines {
		m.Services = slices.DeleteFunc(m.Services, matches)
		m.PlannedServices = slices.DeleteFunc(m.PlannedServices, matches)
		m.ReleasedServices = slices.DeleteFunc(m.ReleasedServices, matches)
	}
}

// tidy removes the machines without services, and the removed services beyond the limit.
func (r record) tidy(s *store.Snapshot) {
	removed := 0
	for _, m := range r.Machines {
		m.Services = slices.DeleteFunc(m.Services, func(name string) bool {
			if _, exists := s.Services.Named(name); exists {
				return false
			}
			removed++
			return removed > maxRemovedServices
		})
		m.ReleasedServices = slices.DeleteFunc(m.ReleasedServices, func(name string) bool { return !slices.Contains(m.Services, name) })
	}
	r.Machines = slices.DeleteFunc(r.Machines, func(m *skep.ProjectMachine) bool { return len(m.Services)+len(m.PlannedServices) == 0 })
	slices.SortFunc(r.Machines, func(a, b *skep.ProjectMachine) int { return cmp.Compare(a.NodeId, b.NodeId) })
}

// changes tidies r, and reports whether it then differs from the stored record.
func (r record) changes(s *store.Snapshot) bool {
	r.tidy(s)
	return !proto.Equal(r.ProjectMachines, recordOf(s, r.Stack).ProjectMachines)
}

// write stores r from a control loop, and reports whether that was necessary.
func (r record) write(s *store.Snapshot, out collection.Writer) bool {
	if !r.changes(s) {
		return false
	}
	_ = collection.ProjectMachines().Plan(s, out, r.ProjectMachines) // its text comes from the store, so it can be encoded
	return true
}

// forgetOldestProject removes the record of the project that was removed first, if too many are remembered.
func forgetOldestProject(tx *store.Tx) error {
	deployed := map[string]bool{}
	for svc := range tx.Services.All() {
		deployed[state.ProjectMachinesID(claims.StackOf(svc))] = true
	}
	removed := slices.Collect(tx.ResourcesOf(state.ProjectMachinesKind))
	removed = slices.DeleteFunc(removed, func(r *api.Resource) bool { return deployed[r.Id] })
	if len(removed) <= maxRemovedProjects {
		return nil
	}
	return tx.Delete(slices.MinFunc(removed, func(a, b *api.Resource) int {
		return cmp.Compare(a.GetMeta().GetVersion().GetIndex(), b.GetMeta().GetVersion().GetIndex())
	}))
}
