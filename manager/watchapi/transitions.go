package watchapi

import (
	"cmp"
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Event states that are not values of an API enum.
const (
	stateJoined       = "joined"
	stateStopping     = "stopping"
	stateDisconnected = "disconnected"
	stateRemoved      = "removed"
	stateMoved        = "moved"
)

// transitions returns the events of a change, without their time. Hostnames come from head.
func transitions(head *store.Snapshot, c store.Change) []*skep.Event {
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		return taskTransitions(head, prev, cur)
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		return nodeTransitions(head, prev, cur)
	case store.KindResource:
		cur, _ := c.New.(*api.Resource)
		return volumeTransitions(head, cur)
	}
	return nil
}

func taskTransitions(head *store.Snapshot, prev, cur *api.Task) []*skep.Event {
	previous, previousCause := taskState(prev)
	state, cause := taskState(cur)
	switch {
	case cur == nil && model.Terminal(prev.GetStatus().GetState()): // its end was already reported
		return nil
	case cur == nil:
		state = stateRemoved
	case state == previous && (cause == previousCause || cause == ""):
		return nil
	}
	t := cmp.Or(cur, prev)
	node, _ := head.Nodes.Get(t.GetNodeId())
	return []*skep.Event{{
		Type: skep.Event_TASK, Previous: previous, State: state, Cause: cause,
		TaskId: t.GetId(), TaskName: model.TaskName(t),
		ServiceId: t.GetServiceId(), ServiceName: t.GetServiceAnnotations().GetName(),
		NodeId: t.GetNodeId(), NodeName: node.GetDescription().GetHostname(),
	}}
}

// taskState returns the state that events report for t, and its cause. t may be nil.
func taskState(t *api.Task) (state, cause string) {
	switch {
	case t == nil:
		return "", ""
	case t.GetDesiredState() > api.TaskState_COMPLETE && !model.Terminal(t.GetStatus().GetState()):
		return stateStopping, model.StopCause(t)
	case model.Disconnected(t):
		return stateDisconnected, model.TaskCause(t)
	}
	return lower(t.GetStatus().GetState()), model.TaskCause(t)
}

func nodeTransitions(head *store.Snapshot, prev, cur *api.Node) (events []*skep.Event) {
	n := cmp.Or(cur, prev)
	latest, exists := head.Nodes.Get(n.GetId())
	add := func(previous, state, cause string) {
		if state != previous {
			events = append(events, &skep.Event{
				Type: skep.Event_NODE, Previous: previous, State: state, Cause: cause,
				NodeId: n.GetId(), NodeName: cmp.Or(n.GetDescription().GetHostname(), latest.GetDescription().GetHostname()),
			})
		}
	}
	switch {
	case prev == nil:
		add("", stateJoined, "")
	case cur != nil:
		add(lower(prev.GetStatus().GetState()), lower(cur.GetStatus().GetState()), cur.GetStatus().GetMessage())
		add(lower(prev.GetSpec().GetAvailability()), lower(cur.GetSpec().GetAvailability()), "")
		add(lower(prev.GetRole()), lower(cur.GetRole()), "")
	case !exists: // otherwise it became the hidden half of a pair
		add(lower(prev.GetStatus().GetState()), stateRemoved, "")
	}
	return events
}

// volumeTransitions reports a slot that has moved, with or without its data. r may be nil.
func volumeTransitions(head *store.Snapshot, r *api.Resource) []*skep.Event {
	c, _ := state.VolumeClaimOf(r)
	var cause string
	switch claims.StateOf(c) {
	case claims.SupersededByRestore:
		cause = "a backup of its data was restored, and the superseded copy stays on node " + c.Hostname
	case claims.LeftBehind:
		cause = "the old data stays on node " + c.Hostname
	case claims.SupersededByMove:
		cause = "its data was moved with it from node " + c.Hostname
	case claims.Lost:
		cause = "it starts without its data, which node " + c.Hostname + " no longer has"
	default:
		return nil
	}
	svc, _ := head.Services.Named(c.Service)
	return []*skep.Event{{
		Type: skep.Event_VOLUME, State: stateMoved, Cause: cause,
		Volume: c.Volume, TaskName: claims.SlotName(c), ServiceId: svc.GetId(), ServiceName: c.Service,
		NodeId: c.MovedToNodeId, NodeName: c.MovedToHostname,
	}}
}

func lower(enum fmt.Stringer) string { return strings.ToLower(enum.String()) }
