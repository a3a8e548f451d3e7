package hostsettingsnode

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
)

// This file predicts the subnet of the engine's next bridge.

const maxFreeSubnets = 64

// freeSubnets returns the first subnets that no network and no interface of the machine has.
func freeSubnets(ctx context.Context, docker *client.Client) ([]string, error) {
	engine, err := docker.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the engine's address pools: %w", err)
	}
	networks, err := listNetworks(ctx, docker)
	if err != nil {
		return nil, err
	}
	var taken []netip.Prefix
	for _, n := range networks {
		for _, pool := range n.IPAM.Config {
			taken = append(taken, pool.Subnet)
		}
	}
	own, _ := net.InterfaceAddrs() // without them, a subnet of the LAN may seem free
	for _, address := range own {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			taken = append(taken, prefix)
		}
	}
	return firstFreeSubnets(engine.Info.DefaultAddressPools, taken), nil
}

// firstFreeSubnets returns those of the first pool that has any. Without pools, it uses Docker's defaults.
func firstFreeSubnets(pools []system.NetworkAddressPool, taken []netip.Prefix) (free []string) {
	if len(pools) == 0 {
		pools = []system.NetworkAddressPool{
			{Base: netip.MustParsePrefix("172.16.0.0/12"), Size: 16},
			{Base: netip.MustParsePrefix("192.168.0.0/16"), Size: 20},
		}
		taken = append(slices.Clone(taken), netip.MustParsePrefix("172.16.0.0/16")) // Docker begins at 172.17.0.0
	}
	for _, pool := range pools {
		if !pool.Base.Addr().Is4() || pool.Size < pool.Base.Bits() || pool.Size > 32 {
			continue
		}
		first := binary.BigEndian.Uint32(pool.Base.Masked().Addr().AsSlice())
		for i := uint64(0); i < 1<<(pool.Size-pool.Base.Bits()) && len(free) < maxFreeSubnets; i++ {
			var address [4]byte
			binary.BigEndian.PutUint32(address[:], first+uint32(i<<(32-pool.Size)))
			if subnet := netip.PrefixFrom(netip.AddrFrom4(address), pool.Size); !slices.ContainsFunc(taken, subnet.Overlaps) {
				free = append(free, subnet.String())
			}
		}
		if len(free) > 0 {
			return free
		}
	}
	return nil
}
