package node

import (
	"slices"

	"skep/api"
	"skep/client"
)

// seedManagerList adds the local manager to an empty manager list. The list is shared,
// so it is updated in place.
func (c *connector) seedManagerList(addr string) {
	if len(c.managers.Peers()) == 0 {
		c.managers.Set(client.NewManagers(addr).Peers())
	}
}

// fallBackToJoinAddr adds the join address to a worker's list once every manager in it has failed, because they may
// have advertised addresses that do not work. The next session replaces the list.
func (c *connector) fallBackToJoinAddr() {
	peers := c.managers.Peers()
	untried := slices.ContainsFunc(peers, func(p *api.WeightedPeer) bool { return !slices.Contains(c.failed, p.GetPeer().GetAddr()) })
	if untried || c.role.manager.Load() != nil {
		return
	}
	c.managers.Set(append(client.NewManagers(c.cfg.JoinAddr).Peers(), peers...))
}

// otherManagers returns a function that lists otherPeers and the join address.
func (c *connector) otherManagers(own string) func() []string {
	return func() []string {
		others := c.otherPeers(own)
		if addr := c.cfg.JoinAddr; addr != "" && addr != own && !slices.Contains(others, addr) {
			others = append(others, addr)
		}
		return others
	}
}

// otherPeers returns the addresses of the known managers except the local one.
func (c *connector) otherPeers(own string) []string {
	var others []string
	for _, p := range c.managers.Peers() {
		if addr := p.GetPeer().GetAddr(); addr != own && p.GetPeer().GetNodeId() != c.identity.NodeID() {
			others = append(others, addr)
		}
	}
	return others
}
