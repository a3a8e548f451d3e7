package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// taskError returns why t is not running, or "" if nothing is known to be wrong.
func (c *convergence) taskError(t *api.Task) string {
	if n := c.nodeOf(t); t.GetNodeId() != "" && !ended(t) && lost(n) {
		return "node " + cmp.Or(state.NodeName(n), t.GetNodeId()) + " is down"
	}
	if w := state.WaitOf(t); w.Late && alive(t) && !model.UpdatePaused(c.svc) { // a pause has the same text
		return w.Failure
	}
	return model.TaskCause(t)
}

// describe formats a task's slot name and error: "web.2: no suitable node".
func (c *convergence) describe(t *api.Task) string {
	return slotName(c.svc, t) + ": " + cmp.Or(c.taskError(t), strings.ToLower(t.GetStatus().GetState().String()))
}

// whyUnconfirmed says why the managers cannot tell whether the tasks on n run.
func whyUnconfirmed(n *api.Node) string {
	if silent(n) {
		return "node " + state.NodeName(n) + " is disconnected"
	}
	return "the Docker Engine of node " + state.NodeName(n) + " does not respond"
}

func slotName(svc *api.Service, t *api.Task) string {
	slot := strconv.FormatUint(t.GetSlot(), 10)
	if model.IsGlobal(svc.GetSpec()) {
		slot = t.GetNodeId()
	}
	return cmp.Or(svc.GetSpec().GetAnnotations().GetName(), t.GetServiceId()) + "." + slot
}

// taskWithLogs returns the ID of t if it ran and exited, and otherwise "".
func taskWithLogs(t *api.Task) string {
	if exited(t) {
		return t.GetId()
	}
	return ""
}

// skipReason classifies a node that gets no task of a global service.
func skipReason(spec *api.TaskSpec, n *api.Node) string {
	switch {
	case !model.MeetsConstraints(n, spec.GetPlacement()):
		return "not matching " + strings.Join(spec.GetPlacement().GetConstraints(), " and ")
	case lost(n):
		return "down"
	case state.UsesReadSocket(spec) && !pair.ServesReadSocket(n):
		return "without the read-only Docker socket"
	case pair.LacksImage(n, spec.GetContainer().GetImage()):
		return "without a swarmd that serves shipped images"
	case len(pair.Lacks(n, spec)) > 0:
		return "without " + state.NeedsText(pair.Lacks(n, spec))
	case !model.Suits(n, spec):
		return "with an unsupported platform or runtime"
	case drained(n):
		return "drained"
	}
	return "paused"
}

// noEligibleNode summarizes the skipped nodes: "no eligible node: 1 down, 2 drained".
func (c *convergence) noEligibleNode(skipped map[string]int) string {
	if fit.LacksEngine(model.RuntimeOf(c.svc.GetSpec().GetTask()), c.nodes.All()) {
		return fit.NoEngine
	}
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		counts = append(counts, fmt.Sprintf("%d %s", skipped[reason], reason))
	}
	return "no eligible node: " + cmp.Or(strings.Join(counts, ", "), "the swarm has no nodes")
}
