package looptest

import (
	"fmt"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// Text prints the cluster. Each task gets a line with its slot, ID, node, state, desired state (unless
// RUNNING), allocations and error. Service and node allocations, update statuses and the next wake-up
// follow.
func (c *Cluster) Text() string {
	var b strings.Builder
	for _, t := range c.Tasks() {
		fmt.Fprintf(&b, "%s.%d %s", t.GetServiceId(), t.GetSlot(), t.GetId())
		if t.GetNodeId() != "" {
			fmt.Fprintf(&b, " on %s", t.GetNodeId())
		}
		fmt.Fprintf(&b, " %s", t.GetStatus().GetState())
		if t.GetDesiredState() != api.TaskState_RUNNING {
			fmt.Fprintf(&b, " → %s", t.GetDesiredState())
		}
		if why := state.StopText(t); why != "" {
			fmt.Fprintf(&b, " (%s)", why)
		}
		if state.Withdrawn(t) {
			b.WriteString(" (withdrawn)")
		}
		if model.Disconnected(t) {
			b.WriteString(" (disconnected)")
		}
		if why := t.GetAnnotations().GetLabels()[state.MoveCancelledLabel]; why != "" {
			fmt.Fprintf(&b, " (not moved: %s)", why)
		}
		for _, r := range t.GetAssignedGenericResources() {
			if n := r.GetNamedResourceSpec(); n != nil {
				fmt.Fprintf(&b, " %s=%s", n.GetKind(), n.GetValue())
			} else {
				fmt.Fprintf(&b, " %s=%d", r.GetDiscreteResourceSpec().GetKind(), r.GetDiscreteResourceSpec().GetValue())
			}
		}
		if len(t.GetNetworks()) > 0 {
			fmt.Fprintf(&b, ", %s", Addresses(t.GetNetworks()))
		}
		for _, v := range t.GetVolumes() {
			fmt.Fprintf(&b, " with %s", v.GetId())
		}
		if err := t.GetStatus().GetErr(); err != "" {
			fmt.Fprintf(&b, ": %s", err)
		}
		b.WriteByte('\n')
	}
	b.WriteString(allocationsText(c.Store.Read()))
	b.WriteString(claimsText(c.Store.Read()))
	for svc := range c.Store.Read().Services.All() {
		if u := svc.GetUpdateStatus(); u != nil {
			fmt.Fprintf(&b, "%s: %s\n", svc.GetId(), u.GetMessage())
		}
	}
	if !c.next.IsZero() {
		fmt.Fprintf(&b, "again in %s\n", c.next.Sub(c.now).Round(time.Millisecond))
	}
	if b.Len() == 0 {
		return "no tasks\n"
	}
	return b.String()
}
