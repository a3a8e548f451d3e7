package ipvs

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// maxNames limits each list in a description.
const maxNames = 5

// Cutoff is what does not work on one node that lacks IPVS. Each list is sorted.
type Cutoff struct {
	Node *api.Node
	// Tasks are those on the node that share a network with another service's virtual IP.
	Tasks []string
	// Unreachable names the services with those virtual IPs.
	Unreachable []string
	// Ports are the ingress ports of the services that run on the node, and Publishers names those services.
	Ports, Publishers []string
	// Affected names the services of Tasks, and the Publishers.
	Affected []string
}

// Scope limits the services that [Cutoffs] considers. A nil function accepts all.
type Scope struct {
	// Clients accepts those whose tasks and ports count, and Servers those that the tasks may need.
	Clients, Servers func(*api.Service) bool
}

// Cutoffs returns an entry for each node on which the lack of IPVS has an effect.
func Cutoffs(s *store.Snapshot, scope Scope) (all []Cutoff) {
	lacking := Lacking(s)
	if len(lacking) == 0 {
		return nil
	}
	servers := serversByNetwork(s, scope.Servers)
	proxyNetwork, _ := s.Networks.Named(site.ProxyNetwork)
	for _, n := range lacking {
		if model.NodeLost(n) {
			continue
		}
		c := Cutoff{Node: n}
		for t := range s.TasksOn(n.GetId()) {
			svc, exists := s.Services.Get(t.GetServiceId())
			if exists && isLive(t) && (scope.Clients == nil || scope.Clients(svc)) {
				c.addTask(t, svc, servers, proxyNetwork.GetId())
			}
		}
		for _, list := range []*[]string{&c.Tasks, &c.Unreachable, &c.Ports, &c.Publishers, &c.Affected} {
			*list = slices.Compact(slices.Sorted(slices.Values(*list)))
		}
		if len(c.Affected) > 0 {
			all = append(all, c)
		}
	}
	return all
}

func (c *Cutoff) addTask(t *api.Task, svc *api.Service, servers map[string][]string, proxyNetworkID string) {
	name := store.NameOf(svc)
	for _, p := range svc.GetEndpoint().GetPorts() {
		if p.GetPublishMode() == api.PortConfig_INGRESS && t.GetSpec().GetContainer() != nil {
			c.Ports = append(c.Ports, fmt.Sprintf("%d/%s", p.GetPublishedPort(), strings.ToLower(p.GetProtocol().String())))
			c.Publishers = append(c.Publishers, name)
			c.Affected = append(c.Affected, name)
		}
	}
	if site.RunsTraefik(t.GetSpec()) {
		return // it connects to the addresses of tasks
	}
	mayBeProxy := len(svc.GetEndpoint().GetPorts()) > 0
	for _, attachment := range t.GetSpec().GetNetworks() {
		if attachment.GetTarget() == proxyNetworkID && !mayBeProxy {
			continue // the sites share that network only with the proxy
		}
		for _, server := range servers[attachment.GetTarget()] {
			if server != name {
				c.Tasks = append(c.Tasks, describe.TaskName(t))
				c.Unreachable = append(c.Unreachable, server)
				c.Affected = append(c.Affected, name)
			}
		}
	}
}

// serversByNetwork returns the names of the services that run behind a virtual IP, by network ID.
func serversByNetwork(s *store.Snapshot, accepts func(*api.Service) bool) map[string][]string {
	servers := map[string][]string{}
	for svc := range s.Services.All() {
		serves := !model.Job(svc.GetSpec()) && slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), isLive)
		if !serves || accepts != nil && !accepts(svc) {
			continue
		}
		for _, ip := range svc.GetEndpoint().GetVirtualIps() {
			servers[ip.GetNetworkId()] = append(servers[ip.GetNetworkId()], store.NameOf(svc))
		}
	}
	return servers
}

func isLive(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}

// What describes the effect, and its cause.
func (c Cutoff) What() string {
	var effects []string
	if len(c.Tasks) > 0 {
		effects = append(effects, someNames(c.Tasks)+" cannot reach "+someNames(c.Unreachable))
	}
	if len(c.Ports) == 1 {
		effects = append(effects, "the published port "+c.Ports[0]+" does not answer")
	} else if len(c.Ports) > 1 {
		effects = append(effects, "the published ports "+someNames(c.Ports)+" do not answer")
	}
	return fmt.Sprintf("node %s has no IPVS, so %s there", state.NodeName(c.Node), strings.Join(effects, ", and "))
}

// Remedy says how to do without IPVS, and how to get it.
func (c Cutoff) Remedy() string {
	services := slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Unreachable, c.Publishers))))
	edit := "add deploy: {endpoint_mode: dnsrr} to " + someNames(services)
	if len(c.Publishers) > 0 {
		edit += ", and mode: host to the ports of " + someNames(c.Publishers) + ", which allows one replica on each node"
	}
	return edit + ", and deploy again; or give the machine IPVS, for which it must not be an unprivileged container, and restart Docker and swarmd; " +
		`or from Docker 29.10, follow "Docker's nftables backend" in docs/reference/network.md, as that needs no IPVS`
}

func someNames(names []string) string {
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
