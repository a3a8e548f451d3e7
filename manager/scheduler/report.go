package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Report describes which nodes can run a task, and why the others cannot.
type Report struct {
	// Nodes is the number of nodes considered. Fits is the number that could run the task now.
	Nodes, Fits int
	// Reasons summarizes the rejections, most common first.
	Reasons []Reason
	// Misses lists the rejected nodes, closest to fitting first.
	Misses []Miss
}

// Reason is one cause for rejecting nodes.
type Reason struct {
	Text  string // "insufficient resources on 2 nodes"
	Nodes int
	// Alone is the number of nodes rejected for this reason only.
	Alone int
}

// Miss is a rejected node with a description of each check it fails.
type Miss struct {
	Node  *api.Node
	Lacks []string
}

// Reporter evaluates tasks against one snapshot.
type Reporter struct{ view *view }

// NewReporter indexes the whole snapshot, so it is too expensive for hot paths.
func NewReporter(s *store.Snapshot) *Reporter {
	v := &view{}
	v.Build(s)
	return &Reporter{v}
}

// On returns the report for t.
func (on *Reporter) On(t *api.Task) Report {
	v, d := on.view, requirementsOf(t)
	counts := make([]Reason, len(filters))
	var r Report
	type miss struct {
		Miss
		gap float64 // see requirements.gap
	}
	var misses []miss
	for _, n := range v.nodes {
		if n == nil || n.object == nil || n.delegates(d) || t.GetNodeId() != "" && n.id != t.GetNodeId() {
			continue
		}
		r.Nodes++
		m, last := miss{Node: n.object, gap: d.gap(n)}, 0
		for i, f := range filters {
			if !f.passes(v, d, n) {
				counts[i].Nodes++
				m.Lacks, last = append(m.Lacks, f.detail(v, d, n)), i
			}
		}
		switch len(m.Lacks) {
		case 0:
			r.Fits++
			continue
		case 1:
			counts[last].Alone++
		}
		misses = append(misses, m)
	}
	for i, c := range counts {
		if c.Nodes > 0 {
			c.Text = filters[i].text(c.Nodes)
			r.Reasons = append(r.Reasons, c)
		}
	}
	slices.SortStableFunc(r.Reasons, func(a, b Reason) int { return cmp.Compare(b.Nodes, a.Nodes) })
	slices.SortFunc(misses, func(a, b miss) int {
		return cmp.Or(cmp.Compare(len(a.Lacks), len(b.Lacks)), cmp.Compare(a.gap, b.gap), strings.Compare(a.Node.GetId(), b.Node.GetId()))
	})
	for _, m := range misses {
		r.Misses = append(r.Misses, m.Miss)
	}
	return r
}

// gap sums the missing fractions of the required CPU and memory. It ranges from 0 to 2.
func (n *requirements) gap(on *node) float64 {
	part := func(req, free int64) float64 {
		if req <= free {
			return 0
		}
		return float64(req-max(free, 0)) / float64(req)
	}
	return part(n.CPU, on.FreeCPU()) + part(n.Memory, on.FreeMemory())
}

func resourcesDetail(_ *view, d *requirements, n *node) string {
	var detail []string
	if free := max(n.FreeCPU(), 0); d.CPU > free {
		detail = append(detail, fmt.Sprintf("%.4g of the %.4g CPUs", float64(d.CPU-free)/1e9, float64(d.CPU)/1e9))
	}
	if free := max(n.FreeMemory(), 0); d.Memory > free {
		detail = append(detail, fmt.Sprintf("%s of the %s of memory", formatBytes(d.Memory-free), formatBytes(d.Memory)))
	}
	for _, g := range d.Generic {
		if kind := g.GetDiscreteResourceSpec().GetKind(); !n.HasGeneric([]*api.GenericResource{g}) {
			detail = append(detail, fmt.Sprintf("%d %s", g.GetDiscreteResourceSpec().GetValue(), kind))
		}
	}
	return "lacks " + strings.Join(detail, " and ") + " that the task reserves"
}

// formatBytes rounds up, so that a shortage is never understated.
func formatBytes(n int64) string {
	if n >= 10<<30 {
		return fmt.Sprintf("%d GiB", (n+1<<30-1)>>30)
	}
	return fmt.Sprintf("%d MiB", (n+1<<20-1)>>20)
}

func availabilityDetail(v *view, _ *requirements, n *node) string {
	switch m := pair.MachineOf(v.nodeObject, n.object); {
	case m.Engine == n.object && m.OnlyEngineDown():
		return "is up, but its Docker is down"
	case n.object.GetStatus().GetState() != api.NodeStatus_READY:
		return "is " + strings.ToLower(n.object.GetStatus().GetState().String())
	case n.object.GetSpec().GetAvailability() == api.NodeSpec_DRAIN:
		return "is drained"
	}
	return "is paused"
}

func pluginsDetail(_ *view, d *requirements, n *node) string {
	var names []string
	for _, p := range d.plugins {
		if one := (&requirements{plugins: []plugin{p}}); !one.pluginsOn(n.object) {
			names = append(names, fmt.Sprintf("%s plugin %s", strings.ToLower(p.kind), p.name))
		}
	}
	return "has no " + strings.Join(names, " and no ")
}

func constraintsDetail(_ *view, d *requirements, n *node) string {
	if d.unmeetable {
		return "does not match: the constraints are invalid"
	}
	var texts []string
	for _, c := range d.constraints {
		has := c.Of(n.object)
		switch {
		case c.Matches(n.object):
		case !c.Known():
			texts = append(texts, c.String()+" (no node has such a key)")
		case has == "":
			texts = append(texts, c.String()+" (it has none)")
		default:
			texts = append(texts, fmt.Sprintf("%s (it has %s)", c, has))
		}
	}
	return "does not meet " + strings.Join(texts, " and ")
}

func platformDetail(_ *view, d *requirements, n *node) string {
	have := n.object.GetDescription().GetPlatform()
	wanted := make([]string, len(d.platforms))
	for i, p := range d.platforms {
		wanted[i] = p.GetOs() + "/" + p.GetArchitecture()
	}
	return fmt.Sprintf("is %s/%s, not %s", have.GetOs(), have.GetArchitecture(), strings.Join(wanted, " or "))
}

func runtimeDetail(_ *view, d *requirements, _ *node) string {
	if d.runtime == model.RuntimeContainer {
		return "runs no containers"
	}
	return "has no runtime " + d.runtime
}

func portsDetail(_ *view, d *requirements, n *node) string {
	var taken []string
	for _, p := range d.Ports {
		if n.PortInUse(p) {
			taken = append(taken, p.String())
		}
	}
	return "has another task on port " + strings.Join(taken, " and ")
}

func maxReplicasDetail(_ *view, d *requirements, _ *node) string {
	return fmt.Sprintf("has reached the per-node replica limit of %d", d.perNode)
}

func socketDetail(*view, *requirements, *node) string {
	return "is not a paired manager with --listen-docker-api"
}
