package apply

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/hostsettings"
	"skep/internal/service/fit"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// holding is a volume, host path or published port of a service.
type holding struct {
	name           string // such as "volume shop_data"
	port, readOnly bool
}

// holder is a service that has left the stack file, with one of its holdings.
type holder struct {
	holding
	id, service string
	job         bool
}

func holdingsOf(task *api.TaskSpec, ports []*api.PortConfig) []holding {
	var held []holding
	for _, m := range task.GetContainer().GetMounts() {
		isDockerSocket := path.Base(m.Source) == "docker.sock" // it holds no data, and serves any number of clients
		switch {
		case m.Type == api.Mount_BIND && !isDockerSocket:
			held = append(held, holding{name: "path " + m.Source, readOnly: m.Readonly})
		case m.Type == api.Mount_VOLUME && m.Source != "":
			held = append(held, holding{name: "volume " + m.Source, readOnly: m.Readonly})
		}
	}
	for _, m := range model.VolumeMounts(task) {
		held = append(held, holding{name: "cluster volume " + m.Source, readOnly: m.ReadOnly})
	}
	for _, p := range slices.Concat(ports, hostsettings.AddressPorts(task)) {
		if p.PublishedPort != 0 {
			name := fmt.Sprintf("port %d/%s", p.PublishedPort, strings.ToLower(p.Protocol.String()))
			held = append(held, holding{name: name, port: true})
		}
	}
	return append(held, loopbackHoldings(task.GetContainer().GetLabels()[state.LoopbackPortsLabel])...)
}

func loopbackHoldings(label string) []holding {
	ports, _ := state.ParseLoopbackPorts(label) // withLoopback reports the error
	held := make([]holding, len(ports))
	for i, p := range ports {
		held[i] = holding{name: "port " + p.Listen.String(), port: true}
	}
	return held
}

// indexHolders lists the holdings of the undeclared services, and of removed ones whose tasks still run.
func (d *Deployment) indexHolders(s *store.Snapshot) map[string][]holder {
	index, seen := map[string][]holder{}, map[holder]bool{}
	add := func(h holder, held []holding) {
		for _, h.holding = range held {
			if !seen[h] {
				index[h.name], seen[h] = append(index[h.name], h), true
			}
		}
	}
	for _, v := range d.Undeclared() {
		ports := slices.Concat(v.GetSpec().GetEndpoint().GetPorts(), v.GetEndpoint().GetPorts())
		if model.Updating(v) || model.UpdatePaused(v) { // it keeps these for a rollback
			ports = append(ports, v.GetPreviousSpec().GetEndpoint().GetPorts()...)
		}
		add(holder{id: v.Id, service: store.NameOf(v), job: model.Job(v.Spec)}, holdingsOf(v.GetSpec().GetTask(), ports))
	}
	for t := range s.Tasks.All() {
		a := t.GetServiceAnnotations()
		if _, oneOff := a.GetLabels()[state.OneOffLabel]; oneOff || !d.owns(a) || !mayRun(s, t) {
			continue
		}
		if _, exists := s.Services.Get(t.ServiceId); !exists || !d.Declares(store.KindService, a.GetName()) {
			h := holder{id: t.ServiceId, service: a.GetName(), job: t.JobIteration != nil}
			add(h, holdingsOf(t.GetSpec(), t.GetEndpoint().GetPorts()))
		}
	}
	return index
}

// mayRun reports whether a task has yet to stop on a node that is not down.
func mayRun(s *store.Snapshot, t *api.Task) bool {
	node, _ := s.Nodes.Get(t.NodeId)
	return model.HoldsResources(t.GetStatus().GetState()) && !model.NodeLost(node)
}

// predecessors returns the holders of what a service is about to use and does not use yet.
func (d *Deployment) predecessors(service *skep.StackService) []holder {
	s := d.store.Read()
	current, _ := s.Services.Named(service.Spec.Annotations.Name)
	has := holdingsOf(current.GetSpec().GetTask(), current.GetSpec().GetEndpoint().GetPorts())
	oneShot := model.Job(service.Spec) || service.AwaitedToComplete
	var found []holder
	wants := holdingsOf(service.Spec.GetTask(), service.Spec.GetEndpoint().GetPorts())
	for _, want := range append(wants, loopbackHoldings(service.LoopbackPorts)...) {
		if slices.Contains(has, want) {
			continue
		}
		if d.holders == nil {
			d.holders = d.indexHolders(s)
		}
		for _, h := range d.holders[want.name] {
			// A migration runs beside the service whose data it changes, also if that one is renamed.
			migrates := oneShot && !h.job && !want.port
			onlyRead := want.readOnly && h.readOnly
			if !onlyRead && !migrates {
				found = append(found, h)
			}
		}
	}
	return found
}

// displacedBy returns the services that the request removes before it writes a service.
func (d *Deployment) displacedBy(service *skep.StackService) []*api.Service {
	var displaced []*api.Service
	for _, h := range d.predecessors(service) {
		if old, exists := d.store.Read().Services.Get(h.id); exists && d.prunes(old) {
			displaced = append(displaced, old)
		}
	}
	return displaced
}

// DisplacedNodes returns the IDs of the nodes on which a running task has to stop before one of a service can start.
// A service that needs room displaces every service that the request prunes.
func (d *Deployment) DisplacedNodes(service *skep.StackService, needsRoom bool) map[string]bool {
	if scaledToZero(service.Spec) {
		return nil
	}
	displaced := d.displacedBy(service)
	if needsRoom {
		displaced = slices.DeleteFunc(d.Undeclared(), func(v *api.Service) bool { return !d.prunes(v) })
	}
	return nodesRunning(d.store.Read(), displaced)
}

// checkSuccessor rejects giving up a running service for one that no node can run. A rollback may be an undo,
// which has to write every service.
func (d *Deployment) checkSuccessor(service *skep.StackService) error {
	if d.Options.Rollback || scaledToZero(service.Spec) {
		return nil
	}
	s := d.store.Read()
	for _, old := range d.displacedBy(service) {
		if len(nodesRunning(s, []*api.Service{old})) > 0 && len(NodesFor(s, service.Spec)) == 0 {
			return model.Errorf(model.Precondition, "it replaces the running service %s, but no active node suits it; "+
				"correct its constraints, or remove %[1]s first", store.NameOf(old))
		}
	}
	return nil
}

func scaledToZero(spec *api.ServiceSpec) bool {
	return spec.GetReplicated() != nil && spec.GetReplicated().GetReplicas() == 0
}

// NodesFor returns the nodes that can run a task of spec if they have room, sorted by ID.
func NodesFor(s *store.Snapshot, spec *api.ServiceSpec) []*api.Node {
	nodes := slices.SortedFunc(s.Nodes.All(), func(a, b *api.Node) int { return strings.Compare(a.Id, b.Id) })
	return slices.DeleteFunc(nodes, func(n *api.Node) bool { return !fit.Available(n) || !model.Suits(n, spec.GetTask()) })
}

// nodesRunning returns the IDs of the nodes on which the services have a task that runs or is about to.
func nodesRunning(s *store.Snapshot, services []*api.Service) map[string]bool {
	nodes := map[string]bool{}
	for _, v := range services {
		for t := range s.TasksOf(v.Id) {
			if lookup.Live(t) && mayRun(s, t) {
				nodes[t.NodeId] = true
			}
		}
	}
	return nodes
}

// Predecessor is a removed service whose tasks have yet to stop.
type Predecessor struct{ ID, Name string }

// MakeWay prunes the predecessors of a service, and returns the removed ones that have yet to stop.
func (d *Deployment) MakeWay(ctx context.Context, service *skep.StackService) (stopping []Predecessor, _ error) {
	if !d.Options.Handover {
		return nil, nil
	}
	name := service.Spec.Annotations.Name
	if err := d.checkSuccessor(service); err != nil {
		return nil, lookup.ErrorOf(store.KindService, name, err)
	}
	for _, h := range d.predecessors(service) {
		if old, exists := d.store.Read().Services.Get(h.id); exists {
			if !d.prunes(old) {
				d.Shared[h.service] = fmt.Sprintf("it runs beside %s, and both use %s", name, h.name)
				continue
			}
			note := fmt.Sprintf("it stops before %s starts, because both use %s", name, h.name)
			if err := d.remove(ctx, old, note); err != nil {
				return nil, err
			}
		}
		s := d.store.Read()
		if slices.ContainsFunc(slices.Collect(s.TasksOf(h.id)), func(t *api.Task) bool { return mayRun(s, t) }) {
			stopping = append(stopping, Predecessor{ID: h.id, Name: h.service})
		}
	}
	return stopping, nil
}

// prunes reports whether the request removes a service that it lacks.
func (d *Deployment) prunes(s *api.Service) bool {
	if slices.Contains(d.Options.InactiveServices, store.NameOf(s)) {
		return false
	}
	if !d.Options.Prune || !d.Options.PruneListed {
		return d.Options.Prune
	}
	name := store.NameOf(s)
	expected, listed := d.Options.Revisions[name]
	if listed && expected != d.Revision(s) && !lookup.RolledBack(s) {
		d.modified[name] = true
	}
	return listed && !d.modified[name]
}

// PruneRest removes the services that the request lacks, if it asks for that.
func (d *Deployment) PruneRest(ctx context.Context, notes ...string) error {
	for _, s := range d.Undeclared() {
		if !d.prunes(s) {
			continue
		}
		if err := d.remove(ctx, s, notes...); err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) remove(ctx context.Context, s *api.Service, notes ...string) error {
	if _, err := d.control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: s.Id}); lookup.IgnoreNotFound(err) != nil {
		return lookup.ErrorOf(store.KindService, store.NameOf(s), err)
	}
	d.Removed = append(d.Removed, s.Id)
	remark.AddNotes(d.Record(store.KindService, store.NameOf(s), skep.StackChange_REMOVE), remark.Handover, notes...)
	return nil
}
