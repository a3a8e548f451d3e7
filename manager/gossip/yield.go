package gossip

import (
	"context"
	"net"
	"slices"
)

// needed reports whether the seed should hold the port; see Config.Engines.
func (s *Seed) needed() bool {
	if s.cfg.Engines == nil {
		return true
	}
	engines := s.cfg.Engines()
	if len(engines) == 0 {
		return false
	}
	interfaces, _ := net.InterfaceAddrs() // on failure, the advertised address still counts
	local := []string{s.cfg.Host}
	for _, addr := range interfaces {
		if network, ok := addr.(*net.IPNet); ok {
			local = append(local, network.IP.String())
		}
	}
	return !slices.ContainsFunc(engines, func(addr string) bool { return slices.Contains(local, addr) })
}

// awaitUnneeded returns when the seed should release the port or ctx is canceled.
func (s *Seed) awaitUnneeded(ctx context.Context) {
	for ctx.Err() == nil {
		_, changed := s.state()
		if !s.needed() {
			return
		}
		await(ctx, retryInterval, changed)
	}
}
