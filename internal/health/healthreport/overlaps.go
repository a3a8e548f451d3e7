package healthreport

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/network/firewall"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/model"
	"skep/store"
)

// overlap is a subnet of an overlay network that hides addresses from its tasks.
type overlap struct {
	subnet, route netip.Prefix
	node          string
}

// hidesRoute is false for a part of a wider route, which may have no hosts there.
func (o overlap) hidesRoute() bool { return o.subnet.Bits() <= o.route.Bits() }

// checkOverlaps reports one problem for each overlay network that shares addresses with a route of a node.
func (h *check) checkOverlaps(hosts []firewall.Host) {
	routes := map[netip.Prefix]string{} // with the first node that has each
	for _, host := range hosts {
		for _, route := range host.Routes() {
			if routes[route] == "" && host.Paired() {
				routes[route] = state.NodeName(host.Engine)
			}
		}
	}
	networks := slices.SortedFunc(h.Snapshot.Networks.All(), func(a, b *api.Network) int {
		return strings.Compare(store.NameOf(a), store.NameOf(b))
	})
	for _, n := range networks {
		if o, found := worstOverlap(n, routes); found {
			h.reportOverlap(n, o)
		}
	}
}

// worstOverlap prefers a route that the subnet hides entirely.
func worstOverlap(n *api.Network, routes map[netip.Prefix]string) (overlap, bool) {
	var all []overlap
	for _, config := range n.GetIpam().GetConfigs() {
		subnet, _ := netip.ParsePrefix(config.GetSubnet()) // an invalid one overlaps nothing
		for route, node := range routes {
			if subnet.Overlaps(route) {
				all = append(all, overlap{subnet: subnet, route: route, node: node})
			}
		}
	}
	if len(all) == 0 || n.GetDriverState().GetName() != model.OverlayDriver {
		return overlap{}, false
	}
	slices.SortStableFunc(all, func(a, b overlap) int { return a.route.Compare(b.route) })
	return all[max(slices.IndexFunc(all, overlap.hidesRoute), 0)], true
}

func (h *check) reportOverlap(n *api.Network, o overlap) {
	name := store.NameOf(n)
	f := finding{
		kind: problem.SubnetOverlap, about: ofName(name), worse: o.hidesRoute(),
		what: fmt.Sprintf("network %s (%s) overlaps the route to %s of node %s", name, o.subnet, o.route, o.node),
		why:  fmt.Sprintf("its tasks cannot reach machines in %s, or answer them", o.subnet),
	}
	f.about.services = h.servicesWhere(func(svc *api.Service) bool { return isAttached(svc, n) })
	unavoidable := h.coversPools(o.route)
	if model.IsIngress(n.GetSpec()) {
		f.why = fmt.Sprintf("tasks with a port on the routing mesh cannot reach machines in %s", o.subnet)
		create := "swarmctl network create " + name + " --ingress"
		if unavoidable {
			create += " --subnet " + netip.PrefixFrom(allocator.SparePool().Addr(), model.DefaultSubnetSize).String()
		}
		f.next = fmt.Sprintf("remove the stacks and services that publish ports through it, "+
			"run 'swarmctl network rm %s' and '%s', and deploy them again", name, create)
	} else if unavoidable {
		f.next = fmt.Sprintf("remove the network, after the stacks and services that use it, "+
			"and create it again with a subnet outside %s", o.route)
	}
	h.report(f)
}

// isAttached reports whether the tasks of svc join n, which may be the ingress network.
func isAttached(svc *api.Service, n *api.Network) bool {
	hasAddress := func(ip *api.Endpoint_VirtualIP) bool { return ip.GetNetworkId() == n.GetId() }
	joins := func(a *api.NetworkAttachmentConfig) bool { return a.GetTarget() == n.GetId() }
	return slices.ContainsFunc(svc.GetEndpoint().GetVirtualIps(), hasAddress) || slices.ContainsFunc(svc.GetSpec().GetTask().GetNetworks(), joins)
}

// coversPools reports whether a route leaves the allocator no other subnet.
func (h *check) coversPools(route netip.Prefix) bool {
	cluster, _ := h.Snapshot.Clusters.Named(model.ClusterName)
	pools, _ := model.AddressPools(cluster)
	return !slices.ContainsFunc(pools, func(pool netip.Prefix) bool { return !route.Overlaps(pool) || route.Bits() > pool.Bits() })
}
