package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// requirements is what a task needs from a node.
type requirements struct {
	// Independent of load.
	runtime     string
	plugins     []plugin
	platforms   []*api.Platform
	constraints []model.Constraint
	unmeetable  bool   // the constraints do not parse: no node meets them
	readSocket  bool   // the task needs the Docker socket that has the read role
	shipped     string // its image, if that comes from the managers
	hostNeeds   []state.Need

	// Dependent on the node's other tasks.
	fit.Needs
	volumes []model.VolumeMount
	perNode uint64 // maximum replicas per node; 0 means unlimited
	service string // counted for perNode
}

// plugin is a driver that a node must advertise.
type plugin struct{ kind, name string }

func requirementsOf(t *api.Task) *requirements {
	spec := t.GetSpec()
	n := &requirements{
		runtime:   runtimeOf(spec),
		plugins:   pluginsOf(t),
		platforms: spec.GetPlacement().GetPlatforms(),
		Needs:     fit.NeedsOf(spec, t.GetEndpoint().GetPorts()),
		perNode:   spec.GetPlacement().GetMaxReplicas(),
	}
	if n.perNode > 0 {
		n.service = t.GetServiceId()
	}
	var err error
	n.constraints, err = model.ParseConstraints(spec.GetPlacement().GetConstraints())
	n.unmeetable = err != nil
	n.readSocket = state.UsesReadSocket(spec)
	if state.UsesShippedImage(spec) {
		n.shipped = spec.GetContainer().GetImage()
	}
	n.hostNeeds = state.NeedsOf(spec)
	n.volumes = model.VolumeMounts(spec)
	return n
}

func runtimeOf(spec *api.TaskSpec) string {
	if g := spec.GetGeneric(); g != nil {
		return strings.ToLower(g.GetKind())
	}
	return model.RuntimeContainer
}

// sameRequirements is a cheap check that two tasks have equal requirements. It has false negatives.
func sameRequirements(a, b *api.Task) bool {
	return a.GetSpec() == b.GetSpec() && a.GetEndpoint() == b.GetEndpoint() && a.GetLogDriver().GetName() == b.GetLogDriver().GetName() &&
		slices.EqualFunc(a.GetNetworks(), b.GetNetworks(), func(a, b *api.NetworkAttachment) bool { return networkDriver(a) == networkDriver(b) })
}

// networkDriver returns the driver required for a network, or "" for a predefined network.
func networkDriver(a *api.NetworkAttachment) string {
	if _, ok := a.GetNetwork().GetSpec().GetAnnotations().GetLabels()[model.PredefinedLabel]; ok {
		return ""
	}
	return a.GetNetwork().GetDriverState().GetName()
}

// pluginsOf returns the network, log and volume drivers that t requires.
func pluginsOf(t *api.Task) []plugin {
	var plugins []plugin
	for _, a := range t.GetNetworks() {
		if want := (plugin{"Network", networkDriver(a)}); want.name != "" && !slices.Contains(plugins, want) {
			plugins = append(plugins, want)
		}
	}
	if name := t.GetLogDriver().GetName(); name != "" && name != "none" {
		plugins = append(plugins, plugin{"Log", name})
	}
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		name := m.GetVolumeOptions().GetDriverConfig().GetName()
		if m.GetType() == api.Mount_VOLUME && name != "" && name != "local" {
			plugins = append(plugins, plugin{"Volume", name})
		}
	}
	return plugins
}

// poolKey encodes the load-independent requirements.
func (n *requirements) poolKey() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%q", n.runtime)
	for _, p := range n.plugins {
		fmt.Fprintf(&b, " plugin %q %q", p.kind, p.name)
	}
	for _, p := range n.platforms {
		fmt.Fprintf(&b, " platform %q %q", p.GetOs(), p.GetArchitecture())
	}
	for _, c := range n.constraints {
		fmt.Fprintf(&b, " constraint %q", c.String())
	}
	if n.unmeetable {
		b.WriteString(" unmeetable")
	}
	if n.readSocket {
		b.WriteString(" read socket")
	}
	if n.shipped != "" {
		fmt.Fprintf(&b, " shipped image %q", n.shipped)
	}
	for _, need := range n.hostNeeds {
		fmt.Fprintf(&b, " need %q", need)
	}
	return b.String()
}

// classKey extends a pool key with the load-dependent requirements.
func (n *requirements) classKey(pool string) string {
	if !n.Competes() && len(n.volumes) == 0 && n.perNode == 0 {
		return pool
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s cpu %d mem %d", pool, n.CPU, n.Memory)
	for _, g := range n.Generic {
		fmt.Fprintf(&b, " generic %q %d %q", g.GetDiscreteResourceSpec().GetKind(), g.GetDiscreteResourceSpec().GetValue(), g.GetNamedResourceSpec().GetKind())
	}
	for _, p := range n.Ports {
		fmt.Fprintf(&b, " port %d/%d", p.Number, p.Protocol)
	}
	for _, m := range n.volumes {
		fmt.Fprintf(&b, " volume %q at %q read-only %t", m.Source, m.Target, m.ReadOnly)
	}
	if n.perNode > 0 {
		fmt.Fprintf(&b, " at most %d of %s", n.perNode, n.service)
	}
	return b.String()
}

// eligible reports whether node meets the load-independent requirements.
func (n *requirements) eligible(node *api.Node) bool {
	return fit.Available(node) && model.HasRuntime(node, n.runtime) && n.pluginsOn(node) && n.socketOn(node) &&
		n.imageOn(node) && n.hostNeedsOn(node) && n.constraintsMet(node) && model.RunsOn(node.GetDescription().GetPlatform(), n.platforms)
}

func (n *requirements) socketOn(node *api.Node) bool {
	return !n.readSocket || pair.ServesReadSocket(node)
}

func (n *requirements) imageOn(node *api.Node) bool { return !pair.LacksImage(node, n.shipped) }

func (n *requirements) hostNeedsOn(node *api.Node) bool {
	return len(pair.LacksOf(node, n.hostNeeds)) == 0
}

// pluginsOn reports whether node has the required plugins. A node with no engine description passes,
// and a node that lists no log drivers is assumed to have them all.
func (n *requirements) pluginsOn(node *api.Node) bool {
	engine := node.GetDescription().GetEngine()
	if engine == nil {
		return true
	}
	for _, want := range n.plugins {
		listed, has := false, false
		for _, p := range engine.GetPlugins() {
			if p.GetType() == want.kind {
				listed = true
				has = has || model.SamePlugin(p.GetName(), want.name)
			}
		}
		if !has && (listed || want.kind != "Log") {
			return false
		}
	}
	return true
}

func (n *requirements) constraintsMet(node *api.Node) bool {
	return !n.unmeetable && !slices.ContainsFunc(n.constraints, func(c model.Constraint) bool { return !c.Matches(node) })
}

// anchor returns an attribute value shared by all nodes that meet the constraints, for indexing pools.
func (n *requirements) anchor() (string, bool) {
	for _, c := range n.constraints {
		if anchor, ok := c.Anchor(); ok {
			return anchor, true
		}
	}
	return "", false
}
