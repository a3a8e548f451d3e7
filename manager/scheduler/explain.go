package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// filter is one feasibility check, with the singular and plural summary for nodes that fail it.
type filter struct {
	one, many string
	passes    func(v *view, d *requirements, n *node) bool
	// detail describes why one node fails, such as "lacks 212 MiB of memory".
	detail func(v *view, d *requirements, n *node) string
}

func (f filter) text(nodes int) string {
	if nodes == 1 {
		return f.one
	}
	return fmt.Sprintf(f.many, nodes)
}

// filters lists the checks. All are evaluated for every node, so that every obstacle is reported.
var filters = []filter{
	{"1 node not available for new tasks", "%d nodes not available for new tasks",
		func(_ *view, _ *requirements, n *node) bool { return fit.Available(n.object) }, availabilityDetail},
	{"insufficient resources on 1 node", "insufficient resources on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return n.HasResources(&d.Needs) }, resourcesDetail},
	{"missing plugin on 1 node", "missing plugin on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return d.pluginsOn(n.object) }, pluginsDetail},
	{"scheduling constraints not satisfied on 1 node", "scheduling constraints not satisfied on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return d.constraintsMet(n.object) }, constraintsDetail},
	{"unsupported platform on 1 node", "unsupported platform on %d nodes",
		func(_ *view, d *requirements, n *node) bool {
			return model.RunsOn(n.object.GetDescription().GetPlatform(), d.platforms)
		}, platformDetail},
	{"unsupported runtime on 1 node", "unsupported runtime on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return model.HasRuntime(n.object, d.runtime) }, runtimeDetail},
	{"read-only Docker socket not served on 1 node", "read-only Docker socket not served on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return d.socketOn(n.object) }, socketDetail},
	{"shipped images not served on 1 node", "shipped images not served on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return d.imageOn(n.object) },
		func(_ *view, _ *requirements, n *node) string { return pair.WhyNoImages(n.object) }},
	{"host settings not possible on 1 node", "host settings not possible on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return d.hostNeedsOn(n.object) },
		func(_ *view, d *requirements, n *node) string {
			return "lacks " + state.NeedsText(pair.LacksOf(n.object, d.hostNeeds))
		}},
	{"host-mode port already in use on 1 node", "host-mode port already in use on %d nodes",
		func(_ *view, d *requirements, n *node) bool { return n.HasPorts(&d.Needs) }, portsDetail},
	{"max replicas per node limit exceed on 1 node", "max replicas per node limit exceed on %d nodes",
		func(v *view, d *requirements, n *node) bool { return v.belowMaxReplicas(d, n) }, maxReplicasDetail},
	{"cannot fulfill requested CSI volume mounts on 1 node", "cannot fulfill requested CSI volume mounts on %d nodes",
		func(v *view, d *requirements, n *node) bool { return v.hasVolumes(d, n) }, volumesDetail},
}

// explain returns why none of nodes fits d, most common reason first.
func (v *view) explain(d *requirements, nodes []*node) string {
	if fit.LacksEngine(d.runtime, v.nodeObjects) {
		return fit.NoEngine
	}
	fails := make([]int, len(filters))
	for _, n := range nodes {
		if n == nil || n.delegates(d) || n.object == nil && len(nodes) > 1 {
			continue
		}
		for i, f := range filters {
			if !f.passes(v, d, n) {
				fails[i]++
			}
		}
	}
	order := make([]int, 0, len(filters))
	for i, count := range fails {
		if count > 0 {
			order = append(order, i)
		}
	}
	if len(order) == 0 {
		return "no suitable node"
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(fails[b], fails[a]) })
	reasons := make([]string, len(order))
	for i, f := range order {
		reasons[i] = filters[f].text(fails[f])
	}
	return "no suitable node (" + strings.Join(reasons, "; ") + ")"
}

// nodeObjects yields the nodes that exist.
func (v *view) nodeObjects(yield func(*api.Node) bool) {
	for _, n := range v.nodes {
		if n != nil && n.object != nil && !yield(n.object) {
			return
		}
	}
}

// explainNew writes the pending reason to the tasks of a waiting class that have none yet.
func (p *planner) explainNew(k key, c *class) {
	if c.unexplained.len() == 0 {
		return
	}
	c.reason = p.pendingReason(c)
	for _, id := range c.unexplained.all(p.out.Left()) {
		if t, ok := p.s.Tasks.Get(id); ok {
			p.writeReason(t, c.reason)
		}
	}
	if c.unexplained.len() > 0 {
		p.out.Again(k)
	}
}

// review starts recomputing the pending reasons of all waiting classes. It is rate limited in
// proportion to its cost.
func (p *planner) review(k key) {
	due := p.reviewed.Add(p.pause)
	if len(p.unreviewed) > 0 { // the review in progress may have missed this change
		due = p.env.Now.Add(p.pause)
	}
	if due.After(p.env.Now) {
		p.out.WakeAt(k, due)
		return
	}
	p.beginReview()
	p.continueReview(key{explain: true})
}

// continueReview recomputes pending reasons until the step's budget is used up.
func (p *planner) continueReview(k key) {
	for ; len(p.unreviewed) > 0 && p.examined < maxExamined; p.unreviewed = p.unreviewed[1:] {
		name := p.unreviewed[0]
		c, ok := p.classes[name]
		if !ok || !c.waiting {
			continue // scheduled in the meantime
		}
		if reason := p.pendingReason(c); reason != c.reason {
			c.reason = reason
			p.out.Again(key{class: name, explain: true})
		}
	}
	if len(p.unreviewed) > 0 {
		p.out.Again(k)
	}
}

func (p *planner) beginReview() {
	tasks := 0
	for _, name := range slices.Sorted(maps.Keys(p.classes)) {
		if c := p.classes[name]; c.waiting {
			tasks += c.tasks
			p.unreviewed = append(p.unreviewed, name)
		}
	}
	p.reviewed = p.env.Now
	p.pause = max(time.Second, time.Duration(p.waiting*len(p.byID))*time.Microsecond, time.Duration(tasks)*time.Millisecond)
}

// pendingReason runs the filters for c on all nodes and charges the step's budget.
func (p *planner) pendingReason(c *class) string {
	p.examined += len(p.nodes)
	return p.explain(c.req, p.nodes)
}

// writeReasons writes the latest pending reason to all tasks of a waiting class.
func (p *planner) writeReasons(k key) {
	c, ok := p.classes[k.class]
	if !ok || !c.waiting {
		return
	}
	for e := c.groups.Front(); e != nil; e = e.Next() {
		tasks := &e.Value.(*group).tasks
		for _, id := range tasks.all(tasks.len()) {
			if p.out.Full() {
				p.out.Again(k)
				return
			}
			if t, ok := p.s.Tasks.Get(id); ok {
				p.writeReason(t, c.reason)
			}
		}
	}
}

// writeReason sets the pending reason of t. The timestamp stays, to show how long t has waited.
func (p *planner) writeReason(t *api.Task, reason string) {
	if t.GetStatus().GetErr() == reason {
		return
	}
	t = model.Shallow(t)
	t.Status = &api.TaskStatus{
		State:     api.TaskState_PENDING,
		Timestamp: t.GetStatus().GetTimestamp(),
		Message:   t.GetStatus().GetMessage(),
		Err:       reason,
	}
	p.out.Update(t)
}
