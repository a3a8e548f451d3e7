package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/hostsettings"
	"skep/internal/docker/reservednames"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/model"
)

// swarmNetworks implements compose.Networks. It asks the manager each question at most once.
type swarmNetworks struct {
	ctx   context.Context
	conn  *connection
	facts *swarmFacts
	// err is the first failure, after which the answers mean nothing.
	err error

	// ids has the IDs of the swarm's networks, by name and by ID.
	ids     map[string]string
	local   map[string][]*skep.LocalNetwork
	lacking string
	pool    netip.Prefix
}

func (n *swarmNetworks) InSwarm(name string) bool { return n.IDOf(name) != "" }

func (n *swarmNetworks) IDOf(name string) string {
	if n.ids != nil || n.err != nil {
		return n.ids[name]
	}
	control, err := n.conn.control()
	if err != nil {
		n.err = err
		return ""
	}
	listed, err := control.ListNetworks(n.ctx, &api.ListNetworksRequest{})
	n.ids, n.err = map[string]string{}, err
	for _, network := range listed.GetNetworks() {
		n.ids[network.GetId()] = network.GetId()
		n.ids[network.GetSpec().GetAnnotations().GetName()] = network.GetId()
	}
	return n.ids[name]
}

func (n *swarmNetworks) Local(name string) ([]*skep.LocalNetwork, string) {
	if found, asked := n.local[name]; asked || n.lacking != "" || n.err != nil {
		return found, n.lacking
	}
	conn, err := n.conn.dial()
	if err != nil {
		n.err = err
		return nil, ""
	}
	if n.local == nil && isRestricted(n.facts.rights()) {
		n.lacking = "an admin to deploy the project"
		return nil, n.lacking
	}
	listed, err := skep.NewLocalNetworksClient(conn).ListLocalNetworks(n.ctx, &skep.ListLocalNetworksRequest{
		Names: []string{name}, ForStack: n.facts.stack,
	})
	if isUnimplemented(err) {
		n.lacking = "a leader that runs Skep: run 'swarmctl takeover finish'"
		return nil, n.lacking
	}
	if n.local == nil {
		n.local = map[string][]*skep.LocalNetwork{}
	}
	n.local[name], n.err = listed.GetNetworks(), err
	return n.local[name], ""
}

func (n *swarmNetworks) OverlayPool() netip.Prefix {
	if n.pool.IsValid() {
		return n.pool
	}
	n.pool = netip.MustParsePrefix(model.DefaultAddressPool)
	control, err := n.conn.control()
	if err != nil {
		n.err = cmp.Or(n.err, err)
		return n.pool
	}
	listed, err := control.ListClusters(n.ctx, &api.ListClustersRequest{})
	n.err = cmp.Or(n.err, err)
	for _, cluster := range listed.GetClusters() {
		if pools, _ := model.AddressPools(cluster); len(pools) > 0 {
			n.pool = pools[0]
		}
	}
	return n.pool
}

// removeLocalNetworks removes the networks that the nodes have created for the stack.
func (r *stackRemoval) removeLocalNetworks(ctx context.Context) error {
	if isRestricted(r.conn.rights(ctx)) {
		return nil
	}
	response, err := skep.NewLocalNetworksClient(r.conn.grpc).RemoveLocalNetworks(ctx, &skep.RemoveLocalNetworksRequest{Stack: r.name})
	if isUnimplemented(err) {
		return nil
	}
	for _, n := range response.GetRemoved() {
		r.found = true
		fmt.Fprintln(r.Out, escape.Line("Removed network "+n.Name+" on "+n.NodeName))
	}
	for _, n := range response.GetKept() {
		r.found = true
		reason := "it is used by " + hostsettings.MemberNames(n)
		if len(n.Members) == 0 {
			reason = "tasks still run on it; run the command again once they have stopped"
		}
		fmt.Fprintln(r.Out, escape.Line("Kept network "+n.Name+" on "+n.NodeName+", because "+reason))
	}
	declaresNetwork := func(s *api.Service) bool {
		return slices.ContainsFunc(state.LocalNetworksOf(s.GetSpec().GetTask()), func(n state.LocalNetwork) bool { return n.Definition != nil })
	}
	if failed := response.GetFailedNodes(); len(failed) > 0 && slices.ContainsFunc(r.services, declaresNetwork) {
		r.warn("the stack's local networks may remain on " + strings.Join(failed, ", ") + "; run the command again to remove them")
	}
	if nodes := response.GetReservingNodes(); len(nodes) > 0 {
		r.warn("'docker compose up' fails on " + strings.Join(nodes, ", ") + " until swarmd there has removed the stack's placeholders; " +
			"if it is not running, run '" + reservednames.RemoveCommand + "' there")
	}
	return err
}
