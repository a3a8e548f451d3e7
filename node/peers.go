package node

import (
	"fmt"
	"slices"

	"skep/client"
)

// seedManagerList adds the local manager to an empty manager list. The list is shared,
// so it is updated in place.
func (n *node) seedManagerList(addr string) {
	if len(n.managers.Peers()) == 0 {
		n.managers.Set(client.NewManagers(addr).Peers())
	}
}

// checkAddrConflict rejects advertising the address of the only manager that this node
// could join.
func (n *node) checkAddrConflict(addr string) error {
	had, err := n.dir.has(raftDir)
	if err != nil || had || n.rootKey != nil || len(n.managers.Peers()) == 0 || len(n.otherManagers(addr)()) > 0 {
		return err
	}
	return fmt.Errorf("advertised address %s belongs to the only other known manager: give --advertise-remote-api an address of this machine, and --listen-remote-api a port of its own", addr)
}

// otherManagers returns a function that lists otherPeers and the join address.
func (n *node) otherManagers(own string) func() []string {
	return func() []string {
		others := n.otherPeers(own)
		if addr := n.cfg.JoinAddr; addr != "" && addr != own && !slices.Contains(others, addr) {
			others = append(others, addr)
		}
		return others
	}
}

// otherPeers returns the addresses of the known managers except the local one.
func (n *node) otherPeers(own string) []string {
	var others []string
	for _, p := range n.managers.Peers() {
		if addr := p.GetPeer().GetAddr(); addr != own && p.GetPeer().GetNodeId() != n.identity.NodeID() {
			others = append(others, addr)
		}
	}
	return others
}
