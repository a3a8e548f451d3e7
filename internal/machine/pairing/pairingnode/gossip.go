package pairingnode

import (
	"context"
	"errors"

	"skep/internal/engine/localengine"
)

// Gossip implements netchecknode.Engine.
type Gossip struct {
	Engine *localengine.Engine
}

// Addresses returns where the other engines send gossip and overlay traffic for this one.
func (g Gossip) Addresses(ctx context.Context) (addr, dataPath string, err error) {
	m, err := QueryMembership(ctx, g.Engine)
	if err == nil && m.dataPathAddr == "" {
		err = errors.New("its swarmd cannot read the data path address from the engine's data directory")
	}
	return m.addr, m.dataPathAddr, err
}

// GossipSocket returns the inode of the UDP socket on the gossip port, or 0. It changes when the engine restarts.
func (Gossip) GossipSocket() uint64 {
	inode, _ := gossipSocket()
	return inode
}
