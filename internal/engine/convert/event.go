package convert

import (
	"cmp"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/api"
)

var eventActions = enum[api.WatchActionKind, events.Action]{
	api.WatchActionKind_WATCH_ACTION_CREATE: events.ActionCreate,
	api.WatchActionKind_WATCH_ACTION_UPDATE: events.ActionUpdate,
	api.WatchActionKind_WATCH_ACTION_REMOVE: events.ActionRemove,
}

// EventTypes lists the kinds of objects that Event converts. The Watch API uses the same names.
func EventTypes() []events.Type {
	return []events.Type{events.NodeEventType, events.ServiceEventType, events.NetworkEventType, events.SecretEventType, events.ConfigEventType}
}

// Event returns the Docker form of a change that was observed at the given time.
func Event(e *api.WatchMessage_Event, at time.Time) events.Message {
	out := events.Message{Action: eventActions[e.GetAction()], Scope: SwarmScope, Time: at.Unix(), TimeNano: at.UnixNano()}
	attrs := attributes{}
	describe := func(kind events.Type, id string, a *api.Annotations) {
		attrs["name"] = a.GetName()
		out.Type, out.Actor = kind, events.Actor{ID: id, Attributes: attrs}
	}
	switch o := e.GetObject().GetObject().(type) {
	case *api.Object_Node:
		describe(events.NodeEventType, o.Node.GetId(), o.Node.GetSpec().GetAnnotations())
		attrs["name"] = cmp.Or(attrs["name"], o.Node.GetDescription().GetHostname())
		if old := e.GetOldObject().GetNode(); old != nil {
			attrs.compareNodes(old, o.Node)
		}
	case *api.Object_Service:
		describe(events.ServiceEventType, o.Service.GetId(), o.Service.GetSpec().GetAnnotations())
		if old := e.GetOldObject().GetService(); old != nil {
			attrs.compareServices(old, o.Service)
		}
	case *api.Object_Network:
		describe(events.NetworkEventType, o.Network.GetId(), o.Network.GetSpec().GetAnnotations())
	case *api.Object_Secret:
		describe(events.SecretEventType, o.Secret.GetId(), o.Secret.GetSpec().GetAnnotations())
	case *api.Object_Config:
		describe(events.ConfigEventType, o.Config.GetId(), o.Config.GetSpec().GetAnnotations())
	}
	return out
}

type attributes map[string]string

func (a attributes) compare(key, old, next string) {
	if old == next || next == "" {
		return
	}
	a[key+".new"] = next
	if old != "" {
		a[key+".old"] = old
	}
}

func (a attributes) compareNodes(old, next *api.Node) {
	a.compare("availability", string(nodeAvailabilities[old.GetSpec().GetAvailability()]), string(nodeAvailabilities[next.GetSpec().GetAvailability()]))
	a.compare("role", string(nodeRoles[old.GetRole()]), string(nodeRoles[next.GetRole()]))
	a.compare("state", string(nodeStates[old.GetStatus().GetState()]), string(nodeStates[next.GetStatus().GetState()]))
}

func (a attributes) compareServices(old, next *api.Service) {
	a.compare("image", old.GetSpec().GetTask().GetContainer().GetImage(), next.GetSpec().GetTask().GetContainer().GetImage())
	a.compare("replicas", fmt.Sprint(old.GetSpec().GetReplicated().GetReplicas()), fmt.Sprint(next.GetSpec().GetReplicated().GetReplicas()))
	a.compare("updatestate", string(updateStates[old.GetUpdateStatus().GetState()]), string(updateStates[next.GetUpdateStatus().GetState()]))
}
