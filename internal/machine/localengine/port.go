package localengine

import (
	"fmt"
	"slices"

	"github.com/prometheus/procfs"

	"skep/gossip"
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
			return fmt.Errorf("the Docker Engine is not listening on port %d, so overlay networks do not work across nodes: restart dockerd", gossip.Port)
		}
		return nil
	}
	if inode != p.inode {
		p.inode, p.owner = inode, socketOwner(inode)
	}
	if p.owner != "" && p.owner != "dockerd" {
		return fmt.Errorf("port %d, which the Docker Engine needs for overlay networks, is in use by %q: stop that program", gossip.Port, p.owner)
	}
	return nil
}

// GossipSocket returns the inode of the UDP socket on the gossip port, or 0. It changes when the engine restarts.
func (*Engine) GossipSocket() uint64 {
	inode, _ := gossipSocket()
	return inode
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
		if s.LocalPort == gossip.Port {
			return s.Inode, true
		}
	}
	return 0, err == nil
}

// socketOwner returns the name of a process that has the socket open, or "". Processes
// that cannot be inspected are skipped.
func socketOwner(inode uint64) string {
	processes, _ := procfs.AllProcs()
	for _, p := range processes {
		if targets, _ := p.FileDescriptorTargets(); slices.Contains(targets, fmt.Sprintf("socket:[%d]", inode)) {
			name, _ := p.Comm()
			return name
		}
	}
	return ""
}
