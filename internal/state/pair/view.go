package pair

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

// Lookup finds a stored node by ID.
type Lookup func(id string) (*api.Node, bool)

// Machine holds the stored nodes behind one node that clients see. For an unpaired
// node both fields are that node.
type Machine struct {
	Engine, Swarmd *api.Node
}

// EngineStopping reports whether the machine has announced that its engine stops, and that engine has not returned.
func (m Machine) EngineStopping() bool { return labels(m.Engine)[state.PairStoppingLabel] != "" }

// OnlyEngineDown reports whether the Docker Engine of m is down while its swarmd is not.
func (m Machine) OnlyEngineDown() bool {
	isDown := func(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_DOWN }
	return m.Paired() && isDown(m.Engine) && !isDown(m.Swarmd)
}

// MachineOf returns the machine that n belongs to. Two nodes only form a pair if each
// refers to the other.
func MachineOf(lookup Lookup, n *api.Node) Machine {
	partner, ok := lookup(PartnerID(n))
	switch {
	case !ok || PartnerID(partner) != n.GetId():
		return Machine{Engine: n, Swarmd: n}
	case Hidden(n):
		return Machine{Engine: partner, Swarmd: n}
	}
	return Machine{Engine: n, Swarmd: partner}
}

// Machines returns the machines that nodes form, each once, in the order of their listed nodes.
func Machines(lookup Lookup, nodes iter.Seq[*api.Node]) iter.Seq[Machine] {
	return func(yield func(Machine) bool) {
		for n := range nodes {
			if m := MachineOf(lookup, n); m.Engine == n && !yield(m) {
				return
			}
		}
	}
}

// Listed reports whether n stands for its machine in lists and counts. It is for code that follows
// changes and sees one node at a time; other code ranges over Machines.
func Listed(n *api.Node) bool { return !Hidden(n) }

// EngineID returns the node ID of the engine that a swarmd is paired with, or "".
func EngineID(swarmd *api.Node) string { return RecordOf(swarmd).Engine }

// EnginePlugin returns the entry in its description by which a swarmd says that it runs with --engine.
func EnginePlugin() *api.PluginDescription {
	return &api.PluginDescription{Type: "Pairing", Name: "docker"}
}

// WantsEngine reports whether n is a swarmd that runs with --engine. Release 0.4.0 does not say so.
func WantsEngine(n *api.Node) bool {
	return slices.ContainsFunc(n.GetDescription().GetEngine().GetPlugins(), func(p *api.PluginDescription) bool {
		return p.GetType() == EnginePlugin().Type
	})
}

// Problem returns why the swarmd of m cannot use its engine, or "".
func (m Machine) Problem() string { return RecordOf(m.Swarmd).Problem }

// EngineHangs reports whether the swarmd of m finds its engine hanging. Such an engine can still send heartbeats.
func (m Machine) EngineHangs() bool {
	current := m.Paired() && m.Swarmd.GetStatus().GetState() != api.NodeStatus_DOWN
	return current && m.problemCode() == ProblemHangs
}

// AddressMismatch reports whether Problem is that the engine uses another address than its swarmd.
func (m Machine) AddressMismatch() bool { return RecordOf(m.Swarmd).AddressMismatch }

// OnlyManager returns where its swarmd last found the manager, if the swarm had no other.
func (m Machine) OnlyManager() string { return RecordOf(m.Swarmd).OnlyManager }

// ServesLoopback reports whether the swarmd of m forwards loopback ports to the tasks of its engine.
func (m Machine) ServesLoopback() bool { return m.Paired() && RecordOf(m.Engine).ServesLoopback }

// OpenPorts returns the loopback ports that the swarmd of m last reported as open.
func (m Machine) OpenPorts() state.OpenPorts { return RecordOf(m.Swarmd).OpenPorts }

// AuthorizationPlugins returns the plugins that the engine of m consults for its API requests.
func (m Machine) AuthorizationPlugins() []string {
	var names []string
	for _, p := range m.Engine.GetDescription().GetEngine().GetPlugins() {
		if p.GetType() == "Authorization" {
			names = append(names, p.GetName())
		}
	}
	return names
}

// Paired reports whether m consists of two nodes.
func (m Machine) Paired() bool { return m.Engine != m.Swarmd }

// Nodes returns the one or two nodes of m.
func (m Machine) Nodes() []*api.Node {
	if m.Paired() {
		return []*api.Node{m.Swarmd, m.Engine}
	}
	return []*api.Node{m.Engine}
}

// View returns the node that clients see. Its version changes with either half. The
// result may share memory with m.
func (m Machine) View() *api.Node {
	if RecordOf(m.Engine) == (Record{}) {
		return m.Engine
	}
	view := WithRecord(m.Engine, Record{})
	view.Role, view.Spec.DesiredRole = m.Swarmd.GetRole(), m.Swarmd.GetSpec().GetDesiredRole()
	if meta := m.Swarmd.GetMeta(); meta.GetVersion().GetIndex() > view.GetMeta().GetVersion().GetIndex() {
		view.Meta.Version, view.Meta.UpdatedAt = meta.GetVersion(), meta.GetUpdatedAt()
	}
	if message := m.Swarmd.GetStatus().GetMessage(); message != "" && view.Status != nil {
		view.Status.Message = cmp.Or(view.Status.Message, "swarmd: "+message)
	}
	return view
}

// PublicID translates a stored node ID into the one that clients know.
func PublicID(lookup Lookup, id string) string {
	n, _ := lookup(id)
	return cmp.Or(ID(n), id)
}

// TaskView returns t with the node ID that clients know.
func TaskView(lookup Lookup, t *api.Task) *api.Task {
	if id := PublicID(lookup, t.GetNodeId()); id != t.GetNodeId() {
		t = proto.CloneOf(t)
		t.NodeId = id
	}
	return t
}

// StoredIDs returns ids together with the other halves of the pairs among them.
func StoredIDs(lookup Lookup, ids []string) []string {
	var all []string
	for _, id := range ids {
		all = append(all, id)
		if n, _ := lookup(id); PartnerID(n) != "" {
			all = append(all, PartnerID(n))
		}
	}
	return all
}
