package model

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
)

// Terminal reports whether s is a final state.
func Terminal(s api.TaskState) bool { return s > api.TaskState_RUNNING }

// HoldsResources reports whether a task in state s counts against its node.
func HoldsResources(s api.TaskState) bool {
	return s >= api.TaskState_ASSIGNED && s <= api.TaskState_RUNNING
}

// Wanted reports whether desired is a state before SHUTDOWN, such as READY, RUNNING or COMPLETE.
func Wanted(desired api.TaskState) bool { return desired <= api.TaskState_COMPLETE }

// TaskName returns t's explicit name, or SERVICE.SLOT.ID. Global tasks use the node ID as the
// slot.
func TaskName(t *api.Task) string {
	if name := t.GetAnnotations().GetName(); name != "" {
		return name
	}
	slot := t.GetNodeId()
	if t.GetSlot() != 0 || slot == "" { // job slots start at 0
		slot = strconv.FormatUint(t.GetSlot(), 10)
	}
	return t.GetServiceAnnotations().GetName() + "." + slot + "." + t.GetId()
}

// ByCreation orders tasks by when they were created, then by ID. Within a slot, the order holds even if
// the clock was set back.
func ByCreation(a, b *api.Task) int {
	return cmp.Or(state.Order(a).Compare(state.Order(b)), strings.Compare(a.GetId(), b.GetId()))
}

// StateChangedAt returns when t entered its current state, preferring the manager's clock to the
// node's.
func StateChangedAt(t *api.Task) time.Time {
	if at := t.GetStatus().GetAppliedAt(); at != nil {
		return at.AsTime()
	}
	return t.GetStatus().GetTimestamp().AsTime()
}

// HostPorts returns t's host-mode ports.
func HostPorts(t *api.Task) []*api.PortConfig {
	ports := t.GetEndpoint().GetPorts()
	if len(ports) == 0 {
		ports = t.GetEndpoint().GetSpec().GetPorts()
	}
	var host []*api.PortConfig
	for _, p := range ports {
		if p.GetPublishMode() == api.PortConfig_HOST {
			host = append(host, p)
		}
	}
	return host
}
