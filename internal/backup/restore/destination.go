package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// choice chooses the node of one restore. group, rest and beside are the arguments of [planner.destination].
type choice struct {
	*planner
	group  []*coverage.Item
	rest   *coverage.Item
	beside bool
	// home has the data now, or had it. from is its ID in the claims.
	home *api.Node
	from string
	// nodes holds those that could take the data, the emptiest first.
	nodes []*api.Node
}

// destinationRules decides the node of a restore: the first row that returns a node or an error.
var destinationRules = []func(*choice) (*api.Node, error){
	(*choice).requestedNode,
	(*choice).nodeWithRestOfReplica,
	(*choice).homeUnlessLost,
	(*choice).nodeWithRestOfNetwork,
	(*choice).nodeWithProject,
	(*choice).emptiestNodeWithRoom,
	(*choice).emptiestSuitableNode,
	(*choice).emptiestNode,
}

// destination returns the node for a group, which is empty for data that no service has. rest is the result of
// [planner.restOf]. beside means that the services stay where they are.
func (p *planner) destination(group []*coverage.Item, rest *coverage.Item, beside bool) (*api.Node, error) {
	c := &choice{planner: p, group: group, rest: rest, beside: beside}
	if len(group) > 0 {
		c.home, c.from = group[0].Node, group[0].NodeID
	}
	for _, m := range claims.Paired(p.s) {
		if p.usable(m.Engine) && (beside || p.collision(group, m.Engine) == nil) {
			c.nodes = append(c.nodes, m.Engine)
		}
	}
	slices.SortFunc(c.nodes, func(a, b *api.Node) int {
		return cmp.Or(p.load(a)-p.load(b), strings.Compare(state.NodeName(a), state.NodeName(b)), strings.Compare(a.Id, b.Id))
	})
	for _, rule := range destinationRules {
		if n, err := rule(c); err != nil {
			return nil, err
		} else if n != nil {
			return n, c.checkServices(n)
		}
	}
	return nil, errors.New("no node can take it: join a Docker Engine with swarmd that has no volume or folder with the same name")
}

func (c *choice) requestedNode() (*api.Node, error) {
	if c.request.To == "" {
		return nil, nil
	}
	n, exists := c.s.Nodes.Get(c.request.To)
	if !exists {
		return nil, fmt.Errorf("node %.80q was not found", c.request.To)
	}
	n = pair.MachineOf(c.s.Nodes.Get, n).Engine
	if _, err := transfer.MachineOf(c.s, endpointOf(n)); err != nil || c.beside {
		return n, err
	}
	// A node on which the services cannot start is accepted only as a last resort.
	hasAlternative := func(good func(*api.Node) bool) bool { return !model.NodeLost(c.home) || c.firstThat(good) != nil }
	if n != c.home && !c.suits(n) && hasAlternative(c.suits) {
		return nil, fmt.Errorf("node %s takes no new tasks, or does not suit the services %s: choose another node",
			state.NodeName(n), strings.Join(servicesOf(c.group), ", "))
	}
	if err := c.collision(c.group, n); err != nil {
		return nil, err
	}
	if svc := c.withoutRoom(c.group, n); svc != nil && hasAlternative(c.fits) {
		return nil, fmt.Errorf("%s: make room, or choose another node", transfer.NoRoom(state.NodeName(n), svc))
	}
	return n, nil
}

func (c *choice) nodeWithRestOfReplica() (*api.Node, error) {
	if c.rest == nil || slices.ContainsFunc(c.group, func(i *coverage.Item) bool { return !i.Lost() }) {
		return nil, nil
	}
	return c.firstThat(func(n *api.Node) bool { return n == c.rest.Node }), nil
}

func (c *choice) homeUnlessLost() (*api.Node, error) {
	_, err := transfer.MachineOf(c.s, endpointOf(c.home))
	switch {
	case err == nil:
		return c.home, nil
	case model.NodeLost(c.home):
		return nil, nil
	}
	return nil, fmt.Errorf("%w: fix that problem, or choose another node with --to", err)
}

func (c *choice) emptiestNodeWithRoom() (*api.Node, error) { return c.firstThat(c.fits), nil }
func (c *choice) emptiestSuitableNode() (*api.Node, error) { return c.firstThat(c.suits), nil }
func (c *choice) emptiestNode() (*api.Node, error)         { return cmp.Or(c.nodes...), nil }

func (c *choice) firstThat(meets func(*api.Node) bool) *api.Node {
	if at := slices.IndexFunc(c.nodes, meets); at >= 0 {
		return c.nodes[at]
	}
	return nil
}

func (c *choice) suits(n *api.Node) bool {
	active := n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
	return c.beside || active && unsuited(c.s, servicesOf(c.group), c.from, n) == nil
}

func (c *choice) fits(n *api.Node) bool {
	return c.beside || c.suits(n) && c.withoutRoom(c.group, n) == nil
}

// checkServices returns an error if a restore on n would strand the services, and warns if they will have to wait.
func (c *choice) checkServices(n *api.Node) error {
	services, name := servicesOf(c.group), state.NodeName(n)
	if c.beside || len(services) == 0 {
		return nil
	}
	if err := c.checkNetworks(n); err != nil {
		return err
	}
	switch availability := n.GetSpec().GetAvailability(); {
	case c.rest != nil && n != c.rest.Node:
		return fmt.Errorf("its services could not start on node %s, because they also need %s of node %s: "+
			"restore it there with --to, or first move or release that data", name, coverage.Title(c.rest.Name), c.rest.Hostname)
	case availability == api.NodeSpec_PAUSE && n == c.home:
		return fmt.Errorf("node %s is paused, so the services %s would stop and not start again: "+
			"make it active, or choose another node with --to", name, strings.Join(services, ", "))
	case availability != api.NodeSpec_ACTIVE:
		c.warn("node %s takes no new tasks, so the services %s will wait until it is active", name, strings.Join(services, ", "))
	}
	if svc := unsuited(c.s, services, c.from, n); svc != nil {
		c.warn("service %s will wait, because node %s %s", store.NameOf(svc), name, whyUnsuited(n, svc.Spec.Task))
	}
	c.warnOfHostUses(n)
	if svc := c.withoutRoom(c.group, n); svc != nil {
		c.warn("%s, which will wait until you make room", transfer.NoRoom(name, svc))
	}
	return nil
}
