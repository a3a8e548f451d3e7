package node

import (
	"slices"

	"skep/client"
)

// seedManagerList adds the local manager to an empty manager list. The list is shared,
// so it is updated in place.
func (c *connector) seedManagerList(addr string) {
	if len(c.managers.Peers()) == 0 {
		c.managers.Set(client.NewManagers(addr).Peers())
	}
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
