package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/service/pin"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// withLoopback returns want with the loopback ports that a node serves for it, and the notes about them. old is nil
// for a new service.
func (d *Deployment) withLoopback(ctx context.Context, s *store.Snapshot, old *api.Service, want *api.ServiceSpec,
) (*api.ServiceSpec, []string, error) {
	if !state.IsProjectContainer(want) || d.hasFinalSpecs() {
		return want, nil, nil
	}
	spec := proto.CloneOf(want)
	if _, set := spec.Annotations.Labels[state.LoopbackLabel]; !set && optedIn(old, spec) {
		spec.Annotations.Labels[state.LoopbackLabel] = "true"
	}
	i := slices.IndexFunc(d.Services, func(o *skep.StackService) bool { return o.Spec.Annotations.Name == spec.Annotations.Name })
	if i < 0 || d.Services[i].LoopbackPorts == "" {
		return spec, d.keepBesideLoopback(ctx, s, old, spec), nil
	}
	ports, err := state.ParseLoopbackPorts(d.Services[i].LoopbackPorts)
	if err != nil {
		return nil, nil, model.Errorf(model.Invalid, "%w", err)
	}
	n, obstacle := d.loopbackNode(ctx, s, d.Services[i], d.hostNetworkNode(s))
	if n == nil {
		return spec, []string{compose.UnservedLoopback(spec.Annotations.Name, ports[0]) + obstacle}, nil
	}
	c := spec.Task.GetContainer()
	if c.Labels == nil {
		c.Labels = map[string]string{}
	}
	c.Labels[state.LoopbackPortsLabel] = state.FormatLoopbackPorts(ports)
	where := "each paired node"
	if !model.IsGlobal(spec) {
		pinOnce(spec, n)
		where = state.NodeName(n) + ", where the service stays"
	}
	return spec, []string{fmt.Sprintf("swarmd serves its loopback ports on %s; they are closed while swarmd is down", where)}, nil
}

// optedIn reports whether the loopback ports of a service are to be served. Version 0.3.0 left them closed, so a
// service that it created needs the label, which every later one gets.
func optedIn(old *api.Service, spec *api.ServiceSpec) bool {
	value := cmp.Or(spec.Annotations.Labels[state.LoopbackLabel], old.GetSpec().GetAnnotations().GetLabels()[state.LoopbackLabel])
	return value == "true" || value == "" && !state.IsProject(old.GetSpec())
}

func pinOnce(spec *api.ServiceSpec, n *api.Node) {
	if !slices.Contains(spec.Task.GetPlacement().GetConstraints(), pin.To(n.GetId())) {
		pin.Add(spec.Task, n.GetId())
	}
}

func onHostNetwork(spec *api.ServiceSpec) bool {
	return slices.ContainsFunc(spec.GetTask().GetNetworks(), func(a *api.NetworkAttachmentConfig) bool { return a.Target == "host" })
}

// hostNetworkNode returns the node of a service on the host's network that cannot follow the loopback ports, or nil.
func (d *Deployment) hostNetworkNode(s *store.Snapshot) *api.Node {
	for _, spec := range d.Specs() {
		if n, pinned := s.Nodes.Get(pin.Node(spec.Task)); pinned && onHostNetwork(spec) && state.HasHostSettings(spec.Task) {
			return n
		}
	}
	return nil
}

// keepBesideLoopback pins a service on the host's network, such as a proxy, to the node with the project's loopback ports.
func (d *Deployment) keepBesideLoopback(ctx context.Context, s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) []string {
	if !onHostNetwork(spec) || model.IsGlobal(spec) || !optedIn(old, spec) {
		return nil
	}
	for _, other := range d.Services {
		if other.LoopbackPorts == "" || model.IsGlobal(other.Spec) {
			continue
		}
		n, _ := d.loopbackNode(ctx, s, other, d.hostNetworkNode(s))
		if n == nil {
			continue
		}
		if own, _ := d.loopbackNode(ctx, s, &skep.StackService{Spec: spec}, n); own.GetId() != n.GetId() {
			return []string{fmt.Sprintf("it cannot reach the loopback ports of %s unless it runs on %s",
				other.Spec.Annotations.Name, state.NodeName(n))}
		}
		pinOnce(spec, n)
		break
	}
	return nil
}

// loopbackNode returns the node that serves the loopback ports of a service, or else nil and the end of a sentence
// that says why. It never takes a service away from its data. preferred may be nil.
func (d *Deployment) loopbackNode(ctx context.Context, s *store.Snapshot, service *skep.StackService, preferred *api.Node,
) (*api.Node, string) {
	spec := service.Spec
	old, _ := s.Services.Named(spec.Annotations.Name)
	if !optedIn(old, spec) {
		return nil, ", or set " + state.LoopbackLabel + "=true under deploy.labels to have swarmd serve them"
	}
	ports, _ := state.ParseLoopbackPorts(service.LoopbackPorts) // withLoopback reports the error
	served, _ := state.LoopbackPorts(old.GetSpec().GetTask())
	for _, p := range ports { // the guard refuses a port that is open already, which is better than closing it
		if c := rights.From(ctx); c.Restricted() && !rights.MayPublish(c.Rights.GetGrants(), p.Published()) && len(served) == 0 {
			return nil, fmt.Sprintf(", or ask an admin for the grant of port %d", p.Listen.Port())
		}
	}
	homes, pinned := dataNodes(s, spec), pin.Node(old.GetSpec().GetTask())
	var candidates []*api.Node
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		n := m.Engine
		serves := m.ServesLoopback() || len(served) > 0 && pinned == n.GetId()
		if serves && model.MeetsConstraints(n, spec.Task.Placement) && (len(homes) == 0 || slices.Contains(homes, n.GetId())) {
			candidates = append(candidates, n)
		}
	}
	if len(candidates) == 0 {
		return nil, ""
	}
	machine := d.chooseMachines(s).For(spec)
	rank := func(n *api.Node) int {
		return slices.Index([]bool{n.GetId() == preferred.GetId(), pinned == n.GetId(), n == machine && isActive(n), isActive(n), true}, true)
	}
	return slices.MinFunc(candidates, func(a, b *api.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(state.NodeName(a), state.NodeName(b)), strings.Compare(a.Id, b.Id))
	}), ""
}

func isActive(n *api.Node) bool {
	return !model.NodeLost(n) && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
}

// dataNodes returns the nodes that have claimed the volumes of a spec, or else those that report one.
func dataNodes(s *store.Snapshot, spec *api.ServiceSpec) []string {
	mounts, index := slices.DeleteFunc(slices.Clone(lookup.MountsOf(spec.Task)), func(m *api.Mount) bool {
		return m.Type != api.Mount_BIND && !claims.IsLocalVolume(m)
	}), claims.NewIndex(s)
	var own, shared, reported []string
	for _, c := range claims.List(s) {
		switch {
		case claims.StateOf(c).Places() && c.Service == spec.Annotations.Name && anonymous.IsClaim(c): // spec lacks its mount
			own = append(own, index.CopyOf(s, c).NodeID())
		case !claims.StateOf(c).Places() || !lookup.MountsSource(mounts, c.Volume):
		case c.Service == spec.Annotations.Name:
			own = append(own, index.CopyOf(s, c).NodeID())
		default:
			shared = append(shared, index.CopyOf(s, c).NodeID())
		}
	}
	for n := range s.Nodes.All() {
		has := func(m *api.Mount) bool { return index.Volume(n.GetId(), m.Source) != nil }
		if slices.ContainsFunc(mounts, has) && model.MeetsConstraints(n, spec.Task.Placement) {
			reported = append(reported, n.GetId())
		}
	}
	if len(own) > 0 {
		return own
	} else if len(shared) > 0 {
		return shared
	}
	return reported
}
