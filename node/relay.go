package node

import (
	"context"
	"log/slog"
	"os"

	"skep/internal/network/ipv6relay"
)

// keepRelay keeps the relay for IPv6 visitors running, if swarmd may change the machine's rules. It does not wait for the
// node's identity, because the engine of a locked manager gets tasks from the others.
func (n *node) keepRelay(ctx context.Context) (stop func()) {
	if n.engine == nil || n.cfg.FirewallFile == "" || os.Geteuid() != 0 {
		return func() {}
	}
	n.relay = &ipv6relay.Supervisor{File: n.cfg.FirewallFile + ".relay", Socket: n.engine.Socket(), Log: n.cfg.Log}
	n.relay.Start(ctx)
	return n.relay.Stop
}

// removeRelay ends the relay of a node that is in no swarm any more.
func (n *node) removeRelay() {
	if n.relay == nil {
		return
	}
	if err := n.relay.Remove(context.Background()); err != nil {
		n.cfg.Log.Warn("failed to remove the relay for IPv6 visitors", slog.Any("error", err))
	}
}
