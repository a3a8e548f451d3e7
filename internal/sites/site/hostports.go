package site

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// HostPorts names the fixed host ports of a replicated service, as in "host ports 80, 443", or returns "". svc may be nil.
func HostPorts(svc *api.Service) string {
	var ports []string
	for _, p := range svc.GetSpec().GetEndpoint().GetPorts() {
		isFixed := p.GetPublishMode() == api.PortConfig_HOST && p.GetPublishedPort() != 0
		if port := fmt.Sprint(p.GetPublishedPort()); isFixed && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	switch {
	case len(ports) == 0, svc.GetSpec().GetReplicated() == nil:
		return ""
	case len(ports) == 1:
		return "host port " + ports[0]
	case len(ports) > maxListed:
		ports = append(ports[:maxListed], "…")
	}
	return "host ports " + strings.Join(ports, ", ")
}

// AddressOf returns the name and address of a node.
func AddressOf(n *api.Node) *skep.HostAddress {
	return &skep.HostAddress{NodeId: n.GetId(), Hostname: state.NodeName(n), Addr: n.GetStatus().GetAddr()}
}

// AddressText formats "m1 (192.0.2.1)".
func AddressText(a *skep.HostAddress) string {
	if a.GetAddr() == "" {
		return a.GetHostname()
	}
	return fmt.Sprintf("%s (%s)", a.GetHostname(), a.GetAddr())
}

// samePlace is also true for a machine that has joined again, or has replaced another at its address.
func samePlace(a, b *skep.HostAddress) bool {
	return a.GetNodeId() == b.GetNodeId() || a.GetAddr() != "" && a.GetAddr() == b.GetAddr()
}

// PortWarnings returns the warning, if any, for a service that goes from one machine to one of some others.
func PortWarnings(svc *api.Service, from *skep.HostAddress, to ...*skep.HostAddress) []string {
	var places []string
	for _, a := range to {
		if !samePlace(from, a) {
			places = append(places, AddressText(a))
		}
	}
	if HostPorts(svc) == "" || len(places) == 0 {
		return nil
	}
	slices.Sort(places)
	if len(places) > maxListed {
		places = []string{"another node"}
	}
	return []string{fmt.Sprintf("service %s takes %s from %s to %s: requests to the old address fail, "+
		"so point DNS or the load balancer at the new machine", store.NameOf(svc), HostPorts(svc), AddressText(from), strings.Join(places, " or "))}
}

// DrainWarnings returns the [PortWarnings] for a task that the scheduler has yet to replace on another node.
func DrainWarnings(s *store.Snapshot, svc *api.Service, from *api.Node) []string {
	if HostPorts(svc) == "" {
		return nil
	}
	var candidates []*skep.HostAddress
	running := RunningTasks(s, svc)
	for n := range s.Nodes.All() {
		available := !model.NodeLost(n) && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
		portsTaken := slices.ContainsFunc(running, func(t *api.Task) bool { return t.GetNodeId() == n.GetId() })
		if available && !portsTaken && model.Suits(n, svc.GetSpec().GetTask()) {
			candidates = append(candidates, AddressOf(n))
		}
	}
	return PortWarnings(svc, AddressOf(from), candidates...)
}

// Transfer is a move or a restore of data, which its services follow.
type Transfer interface {
	GetFrom() *skep.MoveEndpoint
	GetTo() *skep.MoveEndpoint
	GetServices() []string
}

// TransferWarnings returns the [PortWarnings] of the services of t.
func TransferWarnings(s *store.Snapshot, t Transfer) (warnings []string) {
	for _, name := range t.GetServices() {
		if svc, _ := s.Services.Named(name); HostPorts(svc) != "" {
			warnings = append(warnings, PortWarnings(svc, lastAddress(s, svc, t.GetFrom()), lastAddress(s, svc, t.GetTo()))...)
		}
	}
	return warnings
}

// lastAddress also knows the address of a removed node, if that has served the host ports of svc.
func lastAddress(s *store.Snapshot, svc *api.Service, node *skep.MoveEndpoint) *skep.HostAddress {
	if n, exists := s.Nodes.Get(node.GetNodeId()); exists {
		return AddressOf(n)
	}
	history := Stored(s)[svc.GetId()].GetHostPorts()
	for _, known := range []*skep.HostAddress{history.GetCurrent(), history.GetFormer()} {
		if known.GetNodeId() == node.GetNodeId() {
			return known
		}
	}
	return &skep.HostAddress{NodeId: node.GetNodeId(), Hostname: node.GetHostname()}
}

// PortHistory brings a stored history, which may be nil, up to date. Several replicas have none, because their
// clients cannot rely on one address.
func (svc Service) PortHistory(s *store.Snapshot, stored *skep.HostPortHistory, now time.Time) *skep.HostPortHistory {
	if HostPorts(svc.Service) == "" || svc.GetSpec().GetReplicated().GetReplicas() > 1 {
		return nil
	}
	if len(svc.Tasks) == 0 {
		return stored
	}
	n, _ := s.Nodes.Get(svc.Tasks[0].GetNodeId())
	current := AddressOf(n)
	if stored == nil || samePlace(stored.GetCurrent(), current) {
		return &skep.HostPortHistory{Current: current, Former: stored.GetFormer(), MovedAt: stored.GetMovedAt()}
	}
	return &skep.HostPortHistory{Current: current, Former: stored.GetCurrent(), MovedAt: timestamppb.New(now)}
}
