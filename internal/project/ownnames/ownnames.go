package ownnames

import (
	"cmp"
	"hash/crc32"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// endpoint is the place of a task on one network.
type endpoint struct {
	address string
	names   []string
}

// Assign labels t, which is being assigned to its node and already has its host name. services yields the specs of all
// services, including those that a running deploy has yet to write.
func Assign(s *store.Snapshot, t *api.Task, services iter.Seq[*api.ServiceSpec]) {
	if links := linksOf(t, services); len(links) > 0 {
		state.SetLinks(t, links)
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	node, _ := s.Nodes.Get(t.GetNodeId())
	if !applies(svc.GetSpec(), t) || !model.BuildsOverlays(node) {
		return
	}
	if entries := entriesOf(t, hostName(t, node), endpointsOf(t, services)); len(entries) > 0 {
		state.SetOwnNames(t, entries)
	}
}

// Apply returns t as its node gets it. It does not modify t.
func Apply(t *api.Task) *api.Task {
	entries := state.OwnNames(t)
	if len(entries) == 0 || t.GetSpec().GetContainer() == nil {
		return t
	}
	sent := model.Shallow(t)
	sent.Spec = proto.CloneOf(t.Spec)
	container := sent.Spec.GetContainer()
	container.Hosts = append(container.Hosts, entries...)
	return sent
}

func applies(spec *api.ServiceSpec, t *api.Task) bool {
	if state.HasHostSettings(t.GetSpec()) { // the engine registers the names of a recreated container at its start
		return false
	}
	return state.IsProjectSingleton(spec) && t.GetSpec().GetContainer() != nil
}

// hostName returns "" if the engine will choose the name.
func hostName(t *api.Task, node *api.Node) string {
	data := template.New(t, template.NodeOf(node.GetId(), node.GetDescription()))
	declared, _ := data.Expand(t.GetSpec().GetContainer().GetHostname()) // the engine rejects a task with a bad template
	return cmp.Or(state.HostName(t), declared)
}

// endpointsOf returns the endpoints of t, each with the names that no other service has on that network.
func endpointsOf(t *api.Task, services iter.Seq[*api.ServiceSpec]) (endpoints []endpoint) {
	service := t.GetServiceAnnotations().GetName()
	for _, a := range t.GetNetworks() {
		address := ipv4Of(a)
		if address == "" || model.IsIngress(a.GetNetwork().GetSpec()) {
			continue
		}
		// The service's name comes last. A reverse lookup may return the first, and many programs reject an underscore.
		names := slices.Concat(a.GetAliases(), []string{service})
		for other := range services {
			if other.GetAnnotations().GetName() == service {
				continue
			}
			shared := namesOn(a.GetNetwork(), other)
			names = slices.DeleteFunc(names, func(name string) bool { return hasName(shared, name) })
		}
		endpoints = append(endpoints, endpoint{address: address, names: names})
	}
	return endpoints
}

func ipv4Of(a *api.NetworkAttachment) string {
	for _, text := range a.GetAddresses() {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr().Is4() {
			return prefix.Addr().String()
		}
	}
	return ""
}

// namesOn returns the names that a service has on a network. A spec that is not stored yet refers to it by name.
func namesOn(network *api.Network, spec *api.ServiceSpec) []string {
	for _, a := range spec.GetTask().GetNetworks() {
		if a.GetTarget() == network.GetId() || a.GetTarget() == store.NameOf(network) {
			return slices.Concat(a.GetAliases(), []string{spec.GetAnnotations().GetName()})
		}
	}
	return nil
}

// entriesOf returns lines of /etc/hosts. Each has one name, because an engine drops any further ones.
func entriesOf(t *api.Task, host string, endpoints []endpoint) (entries []string) {
	var taken []string
	for _, entry := range t.GetSpec().GetContainer().GetHosts() {
		if fields := strings.Fields(entry); len(fields) > 1 {
			taken = append(taken, fields[1:]...)
		}
	}
	// The reverse lookup of an address returns its first entry, and has to remain the host name.
	if isPlainName(host) && !hasName(taken, host) {
		for _, e := range drawOrder(t, endpoints) {
			entries = append(entries, e.address+" "+host)
		}
		taken = append(taken, host)
	}
	for _, e := range endpoints {
		for _, name := range e.names {
			if isPlainName(name) && !hasName(taken, name) {
				entries = append(entries, e.address+" "+name)
				taken = append(taken, name)
			}
		}
	}
	return entries
}

// drawOrder varies the first address of the host name from task to task, as an engine does. A program that binds to
// that name would otherwise miss the network of its proxy in every attempt.
func drawOrder(t *api.Task, endpoints []endpoint) []endpoint {
	if len(endpoints) == 0 {
		return nil
	}
	first := crc32.ChecksumIEEE([]byte(t.GetId())) % uint32(len(endpoints))
	return slices.Concat(endpoints[first:], endpoints[:first])
}

// isPlainName is false for a name that an engine would refuse as an extra host, or that would break the file.
func isPlainName(name string) bool {
	return name != "" && !strings.ContainsAny(name, ":=#, \t\r\n")
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}
