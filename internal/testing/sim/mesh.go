package sim

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Mesh is the firewall of a Docker 29 engine. It counts the tasks that have each entry of a port, opens
// the port when a count leaves zero, and closes it when a count returns to zero.
type Mesh struct {
	tasks  map[string][]*api.PortConfig // the running tasks, by ID
	counts map[string]int               // by entry
	open   map[uint32]bool
}

// NewMesh returns a firewall with no open port.
func NewMesh() *Mesh {
	return &Mesh{tasks: map[string][]*api.PortConfig{}, counts: map[string]int{}, open: map[uint32]bool{}}
}

func entryOf(p *api.PortConfig) string {
	return fmt.Sprintf("%s %d:%d", p.GetName(), p.GetPublishedPort(), p.GetTargetPort())
}

// Open reports whether a port is open.
func (m *Mesh) Open(port uint32) bool { return m.open[port] }

// Add counts the entries of a task that has started, unless they are counted.
func (m *Mesh) Add(t *api.Task) {
	if _, counted := m.tasks[t.GetId()]; counted {
		return
	}
	m.tasks[t.GetId()] = t.GetEndpoint().GetPorts()
	for _, p := range m.tasks[t.GetId()] {
		if m.counts[entryOf(p)]++; m.counts[entryOf(p)] == 1 {
			m.open[p.GetPublishedPort()] = true
		}
	}
}

// Remove drops the entries of a task that has ended.
func (m *Mesh) Remove(id string) {
	for _, p := range m.tasks[id] {
		if m.counts[entryOf(p)]--; m.counts[entryOf(p)] == 0 {
			m.open[p.GetPublishedPort()] = false
		}
	}
	delete(m.tasks, id)
}

// checkPortsOpen checks that every ingress port of a converged service is open and leads to its target.
// A paused node keeps its global task, which no update can repair.
func (w *world) checkPortsOpen(s *store.Snapshot, svc *api.Service) {
	for t := range s.TasksOf(svc.GetId()) {
		ports, running := w.mesh.tasks[t.GetId()]
		skipped := model.IsGlobal(svc.GetSpec()) && !accepts(nodeOf(s, t), svc.GetSpec().GetTask())
		if !running || !live(t) || skipped {
			continue
		}
		for _, want := range svc.GetEndpoint().GetPorts() {
			number := want.GetPublishedPort()
			first := slices.IndexFunc(ports, func(p *api.PortConfig) bool { return p.GetPublishedPort() == number })
			switch {
			case first < 0: // a dynamic port has got another number since
			case ports[first].GetTargetPort() != want.GetTargetPort():
				w.fail("port %d of task %s leads to %d", number, t.GetId(), ports[first].GetTargetPort())
			case !w.mesh.Open(number):
				w.fail("%s is reported as converged, but the engines have closed its port %d", svc.GetId(), number)
			}
		}
	}
}
