package pairingnode

import (
	"fmt"

	"github.com/prometheus/procfs"

	"skep/internal/network/firewall/firewallnode"
	"skep/internal/network/gossipwire"
)

// gossipPort checks which program holds the engine's gossip port. It reads /proc,
// because binding the port even briefly could take it from a starting engine.
type gossipPort struct {
	// The last socket seen on the port, cached because finding its owner is expensive.
	inode uint64
	owner string
}

// check returns an error if another program holds the port, or if the port is free
// although the engine should be listening. Without access to /proc it returns nil.
func (p *gossipPort) check(engineListens bool) error {
	inode, known := gossipSocket()
	if inode == 0 {
		if known && engineListens {
			return fmt.Errorf("the Docker Engine is not listening on port %d, so overlay networks do not work across nodes: restart dockerd", gossipwire.Port)
		}
		return nil
	}
	if inode != p.inode {
		p.inode, p.owner = inode, firewallnode.SocketOwner(inode)
	}
	if p.owner != "" && p.owner != "dockerd" {
		return fmt.Errorf("port %d, which the Docker Engine needs for overlay networks, is in use by %q: stop that program", gossipwire.Port, p.owner)
	}
	return nil
}

// gossipSocket returns the inode of the UDP socket on the gossip port, or 0.
func gossipSocket() (inode uint64, known bool) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, false
	}
	v4, err := proc.NetUDP()
	v6, _ := proc.NetUDP6() // IPv6 may be disabled
	for _, s := range append(v4, v6...) {
		if s.LocalPort == gossipwire.Port {
			return s.Inode, true
		}
	}
	return 0, err == nil
}
